// The ad-hoc commands of a room and of its service.
import { useCallback, useState } from "preact/hooks";
import type { Room } from "../../state/room";
import { t } from "../../text/catalogue";
import { execute, fetchCommands, type Step } from "../../xmpp/commands";
import { ignoreRefusal } from "../../xmpp/link";
import { domain } from "../../xmpp/stanza";
import { Problem } from "../controls";
import { useAction, useLoaded } from "../hooks";
import { DataForm } from "./data-form";
import { Dialog } from "./dialog";

export function Commands({ room }: { room: Room }) {
  const { link } = room.context;
  const [step, setStep] = useState<Step>();
  const { error, run } = useAction();
  const commands = useLoaded(
    useCallback(async () => {
      const lists = await Promise.all(
        [room.jid, domain(room.jid)].map((jid) => fetchCommands(link, jid).catch(ignoreRefusal)),
      );
      return lists.flatMap((list) => list ?? []);
    }, [link, room]),
  );
  return (
    <Dialog title={step?.command.name ?? t.commands}>
      <Problem error={error ?? commands.error} />
      {!step && commands.value && (
        <div data-empty={t.noCommands}>
          {commands.value.map((command) => (
            <button key={command} class="row" onClick={() => run(() => execute(link, command).then(setStep))}>
              {command.name}
            </button>
          ))}
        </div>
      )}
      {step && !step.finished && (
        <DataForm
          key={step}
          fields={step.fields}
          action={t.submit}
          onSubmit={(values) => execute(link, step.command, values).then(setStep)}
        />
      )}
      {step?.finished && <p role="status">{step.note || t.done}</p>}
      {step?.finished &&
        step.fields.map(
          (field) =>
            field.type !== "hidden" && (
              <p key={field}>
                <small>{field.label}</small>
                {field.values.join(", ")}
              </p>
            ),
        )}
    </Dialog>
  );
}
