// Parses slash commands. `/me` is part of a message (XEP-0245), and a path such as `/etc/hosts` is text.

export function parseCommand(text: string) {
  const [, name, rest = ""] = /^\/(?!me\s)([a-z]+)(?:\s+(.*))?$/is.exec(text.trimEnd()) ?? [];
  return name ? { name: name.toLowerCase(), rest } : undefined;
}

/** Splits off the leading name, which is the longest of `names` that fits, or else the first word. */
export function splitName(text: string, names: string[]) {
  const input = `${text.replace(/^@/, "")} `;
  const fitting = names.filter(
    (name) => input.slice(0, name.length).toLowerCase() === name.toLowerCase() && /\s/.test(input.charAt(name.length)),
  );
  const name = fitting.sort((a, b) => b.length - a.length)[0] ?? input.replace(/\s.*/s, "");
  return { name, rest: input.slice(name.length).trim() };
}
