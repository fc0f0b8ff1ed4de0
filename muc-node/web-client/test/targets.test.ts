// Commands and the person's card act on the person whom the user has selected.
import assert from "node:assert/strict";
import { test } from "node:test";
import { type ComponentChildren, h, render, toChildArray } from "preact";
import { t } from "../src/text/catalogue";
import { Person } from "../src/ui/dialogs/person";
import { type Shell, ShellContext } from "../src/ui/hooks";
import { runCommand } from "../src/ui/slash-commands";
import { attr, xml } from "../src/xmpp/stanza";
import { inRoom, ROOM, settle } from "./support";

Object.assign(globalThis, { document: {}, location: {}, history: {} });

const LOCAL = { id: "local", nick: "Sam", jid: "sam@example", role: "participant" };
const REMOTE = { id: "remote", nick: "Bosun", jid: "sam@ship", role: "participant" };

async function among(people: (typeof LOCAL)[]) {
  const { link, client, room } = await inRoom();
  const actions: string[] = [];
  link.respond = (request) => {
    const item = request.getChild("item");
    if (item) actions.push(Object.values(item.attrs).join(" "));
    const keys = request.getChildElements().map((child) => child.getText());
    const found = people.filter(
      ({ id, nick, role }) => keys.length === 0 || (role && (keys.includes(id) || keys.includes(nick))),
    );
    return `<members>${found.map((person) => xml("member", person).toString()).join("")}</members>`;
  };
  link.send = (stanza) => void actions.push(`${attr(stanza, "to")} ${stanza.getChildText("body")}`);
  const run = (name: string, rest: string) =>
    runCommand(name, { client, room, rest, showDialog: () => assert.fail() }).then(() => settle());
  const choose = (name: string, jid = REMOTE.jid) =>
    room.mentions.choose({ jid, name, site: "RV Aurora" }, [{ jid: LOCAL.jid, name: "Sam", site: "" }]);
  return { client, link, room, actions, run, choose };
}

test("a command acts on the person chosen in completion", async () => {
  for (const name of ["Sam", "Sam Berg"]) {
    const { actions, run, choose } = await among([LOCAL, REMOTE]);
    for (const command of ["msg", "kick", "ban"]) await run(command, `${choose(name)} secret`);
    assert.deepEqual(actions, [`${ROOM}/Bosun secret`, "Bosun none", "sam@ship outcast"]);
  }
});

test("a namesake does not replace a chosen person who is absent", async (context) => {
  const { client, actions, run, choose } = await among([LOCAL]);
  context.mock.method(client, "startConversation", (jid: string) => Promise.reject(new Error(jid)));
  await assert.rejects(run("kick", choose("Sam")), { message: t.absent("Sam (RV Aurora)") });
  await assert.rejects(run("msg", `${choose("Sam Lee", "")} secret`), { message: t.absent("Sam Lee") });
  await assert.rejects(run("msg", `${choose("Sam Berg")}, secret`), { message: REMOTE.jid });
  await run("ban", choose("Sam"));
  assert.deepEqual(actions, ["sam@ship outcast"]);
});

test("a choice applies to one command, and not to a longer name", async () => {
  const { actions, run, choose } = await among([{ ...LOCAL, nick: "Kim Lee" }, REMOTE]);
  await assert.rejects(run("kick", `${choose("Kim")} Lee`), { message: t.ambiguousName("Kim") });
  await run("mute", "@Kim");
  await assert.rejects(run("kick", "@Kim"), { message: t.nobodyNamed("Kim") });
  assert.deepEqual(actions, ["Bosun visitor"]);
});

test("a typed name is ambiguous even if the namesake has no loaded message", async () => {
  const { run } = await among([LOCAL, { ...REMOTE, nick: "Sam Berg", role: "" }]);
  await assert.rejects(run("msg", "Sam Berg secret"), { message: t.ambiguousName("Sam") });
});

test("an address after an at sign selects the account, and not a nickname", async () => {
  const { actions, run } = await among([{ ...LOCAL, nick: REMOTE.jid }]);
  await run("ban", `@${REMOTE.jid}`);
  assert.deepEqual(actions, ["sam@ship outcast"]);
});

interface Control {
  children?: ComponentChildren;
  onChange?: (value: string) => void;
  onClick?: () => void;
  onSubmit?: (field: () => string) => Promise<unknown>;
}

const controlsOf = (tree: ComponentChildren): Control[] =>
  toChildArray(tree).flatMap((node) =>
    typeof node === "object" ? [node.props, ...controlsOf(node.props.children)] : [],
  );

test("the card changes the role of its person, and not of the nickname's next holder", async () => {
  const people = [LOCAL, REMOTE];
  const { client, room, actions } = await among(people);
  Object.defineProperty(room, "isModerator", { value: true });
  let card: Control[] = [];
  let form: Control | undefined;
  const shell: Shell = { client, showDialog: (dialog) => ([form] = controlsOf(dialog)) };
  // Rendering no element avoids the need for a DOM.
  const Card = () => {
    card = controlsOf(Person({ room, person: { ...REMOTE, nick: "Sam" } }));
    return null;
  };
  render(h(ShellContext.Provider, { value: shell }, h(Card, {})), {} as HTMLElement);
  card.find(({ onChange }) => onChange)?.onChange?.("moderator");
  await settle();
  card.find(({ children }) => children === t.kick)?.onClick?.();
  const submit = async () => form?.onSubmit?.(() => "");
  await submit();
  assert.deepEqual(actions, ["Bosun moderator", "Bosun none"]);
  people.pop();
  await assert.rejects(submit, { message: t.absent("Sam (ship)") });
});

test("/msg finds a person whom completion offers, but rights need an address", async (context) => {
  const carol = { id: "carol", nick: "Carol Diaz", jid: "cd@example", role: "" };
  const people = [carol];
  const { client, link, room, run } = await among(people);
  room.info = { showsAddresses: true } as typeof room.info;
  const sent: string[] = [];
  context.mock.method(client, "startConversation", async (jid: string) => ({
    jid,
    send: ({ text }: { text: string }) => sent.push(`${jid} ${text}`),
  }));
  for (const name of ["cd", "carol", "@Carol", "carol diaz"]) await run("msg", `${name} Lunch?`);
  assert.deepEqual(sent, Array(4).fill("cd@example Lunch?"));
  await assert.rejects(run("msg", "car Lunch?"), { message: t.nobodyNamed("car") });
  await assert.rejects(run("owner", "carol"), { message: t.nobodyNamed("carol") });
  people.push({ id: "other", nick: "Carol Wu", jid: "carol@example", role: "" });
  await assert.rejects(run("msg", "carol Lunch?"), { message: t.ambiguousName("carol") });
  people.pop();
  const { respond } = link;
  link.respond = (request) =>
    request.is("people") ? "<people><person jid='carol@example'/></people>" : respond(request);
  await assert.rejects(run("msg", "carol Lunch?"), { message: t.ambiguousName("carol") });
});
