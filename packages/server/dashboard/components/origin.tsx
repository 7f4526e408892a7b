// Where a policy or an override comes from, and which processes a change of it reaches.

import type { PolicyEntry } from "../../src/node/resources.ts";
import { formatTime } from "../format.ts";
import { useService } from "../service.ts";

interface BylineProps {
  /** The change that made it. Absent if it was not made at run time. */
  origin: PolicyEntry["origin"];
  /** Present if the code of an application defines the policy. */
  code?: PolicyEntry["code"];
}

export function Byline({ origin, code }: BylineProps) {
  const { servesExamples } = useService().status;

  if (origin) {
    return (
      <p class="muted">
        “{origin.reason}” · {describeAuthor(origin)} · {formatTime(origin.at)}
      </p>
    );
  }
  if (code) return <p class="muted">From the code of {code.applications.join(", ")}</p>;
  return <p class="muted">{servesExamples ? "Example policy" : "From the configuration file"}</p>;
}

function describeAuthor({ author, caller }: { author: string; caller: string }) {
  if (author !== caller) return `${author} (as ${caller})`;
  return author === "local" ? "a local user" : author;
}

/** For a policy in the code of applications, explains which of their processes a change reaches. */
export function ReachNotice({ code }: { code: PolicyEntry["code"] }) {
  if (code === undefined) return undefined;

  const names = code.applications.join(", ");
  return code.isRunning ? (
    <p class="muted">Changes reach only the processes of {names} that have joined.</p>
  ) : (
    <p class="notice warn">No process of {names} is connected. Changes apply when one joins.</p>
  );
}
