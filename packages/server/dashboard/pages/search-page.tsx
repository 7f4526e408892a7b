// Searches all policies for a key. It lists the recorded keys that contain the text, and then the exact key.

import { markExact } from "tidegate/internal/options";
import type { Explanation } from "../../src/node/reports/explanation-resources.ts";
import { HistoryRange } from "../components/history.tsx";
import { Card, Loading, PageHead } from "../components/layout.tsx";
import { Key, KeyLink } from "../components/links.tsx";
import { Rows } from "../components/lists.tsx";
import { plural, withLocalTimes } from "../format.ts";
import { ReleaseButtons } from "../forms/release-buttons.tsx";
import { useService } from "../service.ts";
import { currentRange, lastMinutes } from "../time-range.ts";
import { type TrafficReport, useTrafficReport } from "../traffic-report.ts";
import { useResource } from "../use-resource.ts";

const RESULT_POLL_MS = 5_000;
/** The range of a search on a live page. Its results and their links have the same. */
const LIVE_MINUTES = 60;
const LIVE_RANGE = { last: "1h" };

interface Match {
  policy: string;
  key: string;
  /** The recorded denials. 0 if the key was not recorded. */
  denied: number;
}

export function SearchPage({ query }: { query: URLSearchParams }) {
  const text = query.get("key") ?? "";
  const report = useTrafficReport({ search: text }, LIVE_MINUTES);
  const isLoading = !report.history && !report.problem;
  const caption = report.isLive ? "Traffic of the last hour" : report.caption;

  return (
    <>
      <PageHead title="Search" heading={<Key value={text} />} note={`All policies · ${caption}`} />
      <HistoryRange report={report} />
      {isLoading ? <Loading problem={undefined} /> : <MatchLists text={text} report={report} />}
    </>
  );
}

function MatchLists({ text, report }: { text: string; report: TrafficReport }) {
  const { policies } = useService();
  const matches = findMatches(text, report);
  const matchIds = new Set(matches.map(idOf));
  const exactKeys = policies
    .map(({ name }) => ({ policy: name, key: text, denied: 0 }))
    .filter((match) => !matchIds.has(idOf(match)));
  const caveat = describeMissingMatches(report, matches.length);
  const renderRow = (match: Match) => <MatchRow key={idOf(match)} match={match} />;

  return (
    <>
      <Card title="Keys that contain it" aside="denied keys first">
        {caveat && <p class="notice warn">{caveat}</p>}
        {(matches.length > 0 || !caveat) && (
          <Rows
            items={matches}
            renderRow={renderRow}
            initialCount={5}
            emptyText="No match was recorded in this time range."
          />
        )}
        <p class="muted">
          The history records the most denied keys, and the ten busiest of each policy. To find any
          other, enter the whole key.
        </p>
      </Card>
      <Card title="This exact key">
        <Rows
          items={exactKeys}
          renderRow={renderRow}
          initialCount={10}
          emptyText="No other policies."
        />
      </Card>
    </>
  );
}

/** Returns why a matching key may not be listed, if there is a reason. */
function describeMissingMatches({ history, problem }: TrafficReport, listedCount: number) {
  if (problem || !history?.isOn || history.gaps.length > 0) {
    return "The search is incomplete, because the history cannot be read in full. Enter the whole key.";
  }
  if (history.keys !== "plain") {
    return "The search is incomplete, because the history has no readable keys. Enter the whole key.";
  }

  const { matchCount = 0 } = history;
  if (matchCount <= listedCount) return undefined;
  return `${plural(matchCount, "key")} match, and only ${listedCount} are listed. Add a word to narrow the search.`;
}

/** Returns the keys of the history and of the live traffic that contain all words of the text, denied keys first. */
function findMatches(text: string, { history, traffic, isLive }: TrafficReport): Match[] {
  const words = text.toLowerCase().split(/\s+/);

  // The history is some seconds behind, and may have no readable keys, so the live traffic is searched too.
  const liveMatches = (isLive ? traffic : [])
    .flatMap(({ policy, mostDenied, mostUsed }) =>
      [...mostDenied, ...mostUsed].map((entry) => ({ ...entry, policy })),
    )
    .filter(({ key }) => words.every((word) => key.toLowerCase().includes(word)));

  // A key may be found several times, so keep its first match, and prefer one with denials.
  const matches = [...(history?.matches ?? []), ...liveMatches];
  const withDenials = matches.filter(({ denied }) => denied > 0);
  const withoutDenials = matches.filter(({ denied }) => denied === 0);
  return dropRepeats([...withDenials, ...withoutDenials]);
}

function dropRepeats(matches: Match[]): Match[] {
  const firstById = new Map<string, Match>();
  for (const match of matches) {
    if (!firstById.has(idOf(match))) firstById.set(idOf(match), match);
  }
  return [...firstById.values()];
}

const idOf = ({ policy, key }: Match) => `${policy} ${key}`;

/** Polls the current state of a key. */
function MatchRow({ match }: { match: Match }) {
  const { policy, key } = match;
  const { refreshKey } = useService();
  const range = currentRange() ?? lastMinutes(LIVE_MINUTES);
  const path = `explain?${new URLSearchParams({ policy, key: markExact(key), ...range })}`;
  const { data: explanation, problem } = useResource<Explanation>(path, {
    refreshKey,
    intervalMs: RESULT_POLL_MS,
  });

  if (!explanation || problem) {
    return (
      <li>
        <Loading problem={problem} />
      </li>
    );
  }

  return <ExplainedRow match={match} explanation={explanation} />;
}

function ExplainedRow({ match, explanation }: { match: Match; explanation: Explanation }) {
  const { policy, key, denied } = match;
  const recentDenials = describeDenials(explanation, denied);
  const wasDenied = recentDenials !== undefined;
  // The service does not know the next decision if only an application has the counts. Then go by the past.
  const isDecisionKnown = explanation.allowed !== undefined;
  const offersRelease = isDecisionKnown ? !explanation.allowed : wasDenied;

  return (
    <li class="entry">
      <div>
        <div class="actions">
          <KeyLink policy={policy} value={key} range={currentRange() ? undefined : LIVE_RANGE} />
          <span class="badge cut">{policy}</span>
          {decisionBadge(explanation, { wasDenied })}
        </div>
        {(wasDenied || !explanation.isUnused) && (
          <p class="muted">
            {withLocalTimes(explanation.summary)} {recentDenials}
          </p>
        )}
      </div>
      {offersRelease && <ReleaseButtons explanation={explanation} />}
    </li>
  );
}

/** Returns a sentence about the key's recent denials, if it had any. The service's own sentence is more exact. */
function describeDenials({ recent }: Explanation, recordedDenials: number): string | undefined {
  if (recent) return recent.summary;
  return recordedDenials > 0 ? `At least ${plural(recordedDenials, "denial")}.` : undefined;
}

function decisionBadge(
  { allowed, isUnused, mayHaveNewTerms }: Explanation,
  { wasDenied }: { wasDenied: boolean },
) {
  if (mayHaveNewTerms) return <span class="badge warn">Was over its limit</span>;
  if (allowed === false) return <span class="badge bad">Denied</span>;
  if (wasDenied) return <span class="badge warn">Was denied</span>;
  if (isUnused) return <span class="badge">No counts</span>;
  return allowed ? <span class="badge good">Allowed</span> : <span class="badge">Unknown</span>;
}
