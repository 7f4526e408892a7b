// The page of a key. It shows the service's explanation of the key, which has its next decision and the reasons, and
// offers the buttons that change the key.

import { useEffect, useState } from "preact/hooks";
import { markExact } from "tidegate/internal/options";
import type { Explanation } from "../../src/node/reports/explanation-resources.ts";
import { FormButton } from "../components/form-button.tsx";
import { Loading, PageHead, ProblemNotice, type Tone } from "../components/layout.tsx";
import { Key, PolicyLink } from "../components/links.tsx";
import { ReachNotice } from "../components/origin.tsx";
import { formatMinute, formatTime, plural, withLocalTimes } from "../format.ts";
import { GrantButton } from "../forms/grant-form.tsx";
import { blockForm } from "../forms/key-forms.tsx";
import { ReleaseButtons } from "../forms/release-buttons.tsx";
import { settingsForm } from "../forms/settings-form.tsx";
import { asFormKey } from "../forms/target.tsx";
import { useMayChange, useService } from "../service.ts";
import { currentRange, LIVE_CHART_MINUTES, lastMinutes } from "../time-range.ts";
import { useResource } from "../use-resource.ts";
import { ClosedPeriodsCard, DenialCard, GrantsCard, SourceCard, UsageCard } from "./key-cards.tsx";
import { KeyHistory, useLiveDenials } from "./key-history.tsx";
import { SettingsCard } from "./settings-card.tsx";

const EXPLAIN_PARAMETERS = ["policy", "key", "cost", "plan"];

export function KeyPage({ query }: { query: URLSearchParams }) {
  const { explanation, problem, rejectedCost } = useExplanation(query);

  if (explanation === undefined) {
    return (
      <>
        <PageHead title="Key" />
        <Loading problem={problem} />
      </>
    );
  }

  const { policy, key, code: codeOrigin, denial } = explanation;
  const note = (
    <>
      Key of the policy <PolicyLink name={policy} />
    </>
  );

  return (
    <>
      <PageHead title="Key" heading={<Key value={key} />} note={note}>
        <ReleaseButtons explanation={explanation} />
        <ChangeButtons explanation={explanation} />
      </PageHead>
      <ProblemNotice problem={problem} />
      {codeOrigin?.isRunning === false && <ReachNotice code={codeOrigin} />}
      <Verdict explanation={explanation} />
      <SettingsCard explanation={explanation} />
      <KeyHistory explanation={explanation} />
      <div class="split">
        <div class="stack">
          {denial && <DenialCard denial={denial} />}
          <UsageCard explanation={explanation} />
          <ClosedPeriodsCard explanation={explanation} />
          <GrantsCard explanation={explanation} />
        </div>
        <SourceCard explanation={explanation} rejectedCost={rejectedCost} />
      </div>
    </>
  );
}

/** If the service rejects the cost in the URL, the key is explained without it, so that the page stays. */
function useExplanation(pageQuery: URLSearchParams) {
  const { refreshKey } = useService();
  const [rejectedCost, setRejectedCost] = useState<string>();

  const query = toExplainQuery(pageQuery);
  if (rejectedCost !== undefined) query.delete("cost");
  const { data, problem } = useResource<Explanation>(`explain?${query}`, { refreshKey });

  const cost = pageQuery.get("cost");
  const isCostProblem = cost !== null && problem?.field?.startsWith("cost") === true;
  useEffect(() => {
    if (isCostProblem) setRejectedCost(cost);
  }, [isCostProblem]);

  return { explanation: data, problem: isCostProblem ? undefined : problem, rejectedCost };
}

/** The URL of the page has either the id of a denial, or a policy and a key. */
function toExplainQuery(pageQuery: URLSearchParams) {
  const id = pageQuery.get("id");
  if (id) return new URLSearchParams({ id });

  const parameters = [...pageQuery]
    .filter(([name]) => EXPLAIN_PARAMETERS.includes(name))
    .map(([name, value]) => [name, name === "key" ? markExact(value) : value]);
  const range = currentRange() ?? lastMinutes(LIVE_CHART_MINUTES);
  return new URLSearchParams({ ...Object.fromEntries(parameters), ...range });
}

function ChangeButtons({ explanation }: { explanation: Explanation }) {
  const { policy, key, revision } = explanation;
  const mayChange = useMayChange(policy);
  if (!mayChange) return undefined;

  // A block from `blockFor` ends by itself, so an operator may want to add a longer one.
  const isBlocked = explanation.override?.blocked;

  return (
    <>
      <GrantButton explanation={explanation} />
      <FormButton form={settingsForm({ policy, revision, key: asFormKey(key) })}>
        Edit settings
      </FormButton>
      {!isBlocked && <FormButton form={blockForm(explanation)}>Block</FormButton>}
    </>
  );
}

/** Returns a sentence about the key's denials. The history lags, so the live traffic stands in until it has them. */
function useDenialSummary({ policy, key, recent }: Explanation): string | undefined {
  const liveDenials = useLiveDenials(policy, key);
  if (recent) return recent.summary;
  return liveDenials ? `At least ${plural(liveDenials, "denial")} in the last minute.` : undefined;
}

/** Returns the time at which a denied key is allowed again, if that is certain. */
function findEndOfWait({ allowed, allowedAt, onlyHeld, source }: Explanation) {
  // With `onlyHeld`, the missing units are held by other calls, and may be released early.
  // With "fail-closed", the store is down, and may come back at any time.
  const mayEndEarly = onlyHeld || source === "fail-closed";
  return allowed || mayEndEarly ? undefined : allowedAt;
}

/** The next decision, and the recent denials. A key at its limit is allowed one moment and denied the next. */
function Verdict({ explanation }: { explanation: Explanation }) {
  const { summary, recent, lastDenial, historyNote, mayHaveNewTerms } = explanation;
  const denialSummary = useDenialSummary(explanation);
  const endOfWait = findEndOfWait(explanation);

  return (
    <section class={`notice verdict ${chooseTone(explanation, denialSummary)}`}>
      <h2>{summary}</h2>
      {endOfWait && (
        <p>
          {mayHaveNewTerms ? "Otherwise the" : "The"} wait ends on {formatTime(endOfWait)}.
        </p>
      )}
      {lastDenial && (
        <p class="lead">
          The last denial was on {formatMinute(lastDenial.at)}. {withLocalTimes(lastDenial.summary)}
        </p>
      )}
      {denialSummary && <p>{denialSummary}</p>}
      {recent && (
        <p>
          The first denial was on {formatMinute(recent.since)}. {recent.remedy}
        </p>
      )}
      {historyNote && <p>{historyNote}</p>}
    </section>
  );
}

/** `allowed` is undefined if only an application has the counts. The tone is then neutral. */
function chooseTone(
  { allowed, isUnused, mayHaveNewTerms }: Explanation,
  denialSummary: string | undefined,
): Tone {
  if (mayHaveNewTerms) return "warn";
  if (allowed === false) return "bad";
  if (isUnused) return "accent";
  if (denialSummary) return "warn";
  return allowed ? "good" : "accent";
}
