// The lists of keyboard shortcuts and slash commands.
import { Fragment } from "preact";
import { t } from "../../text/catalogue";
import { Dialog } from "./dialog";

function Terms({ terms, tag: Tag }: { terms: Map<string, string>; tag: "kbd" | "code" }) {
  return (
    <dl class="terms">
      {[...terms].map(([term, effect]) => (
        <Fragment key={term}>
          <dt>
            <Tag>{term}</Tag>
          </dt>
          <dd>{effect}</dd>
        </Fragment>
      ))}
    </dl>
  );
}

export function Help() {
  return (
    <Dialog title={t.help}>
      <div class="fields stack" tabIndex={0}>
        <div class="shortcuts">
          <Terms terms={t.shortcuts} tag="kbd" />
        </div>
        <Terms terms={t.slashCommands} tag="code" />
        <small>{t.commandHint}</small>
      </div>
    </Dialog>
  );
}
