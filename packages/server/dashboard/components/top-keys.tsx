// A ranking of keys. It pauses under the pointer or the focus, so that a click never hits another key.

import { useRef } from "preact/hooks";
import { DENIAL_WORDS } from "../../src/base/words.ts";
import { formatDuration, formatExact, plural } from "../format.ts";
import type { TrafficReport } from "../traffic-report.ts";
import { Bar, Card, type Tone } from "./layout.tsx";
import { Key, KeyLink } from "./links.tsx";
import { Rows } from "./lists.tsx";

/** A longer name gets a separate line. It must not be cut, since the names of Envoy's rules differ at their ends. */
const MAX_INLINE_POLICY_LENGTH = 20;

export interface RankingEntry {
  policy: string;
  key: string;
  count: number;
  /** The limit that denied most. */
  limitName?: string | undefined;
  /** For a key that is blocked now: the remaining time, or null if the block has no end. */
  blockedMs?: number | null;
}

interface TopKeysProps {
  title: string;
  unit: "denials" | "requests" | "units";
  tone: Tone;
  /** Highest count first. */
  entries: readonly RankingEntry[];
  /** The denials of all keys, including those that are not ranked. */
  totalDenials?: number | undefined;
  /** A sentence below the list. */
  note?: string | undefined;
  showsPolicies?: boolean;
  /** A hash gets no link, because the page of a key needs the key itself. */
  report: Pick<TrafficReport, "isHashed" | "isLoading">;
}

export function TopKeys({
  title,
  unit,
  tone,
  entries,
  totalDenials = 0,
  note,
  showsPolicies = false,
  report: { isHashed, isLoading },
}: TopKeysProps) {
  const list = useRef<HTMLDivElement>(null);
  const isPaused = Boolean(list.current?.querySelector("li:hover, li:focus-within"));
  const visibleEntries = useFrozen(entries, isPaused);

  const maxCount = visibleEntries[0]?.count ?? 1;
  const unlisted = totalDenials - entries.reduce((sum, { count }) => sum + count, 0);
  // A key that is listed for its block may be too far down the ranking to have a count.
  const others = entries.some(({ count }) => count === 0)
    ? "without a number here"
    : "that are not listed";

  function renderRow(entry: RankingEntry) {
    const { policy, key, count } = entry;
    const isLongName = policy.length > MAX_INLINE_POLICY_LENGTH;

    return (
      <li key={`${policy} ${key}`}>
        <div class="line">
          {isHashed ? <Key value={key} /> : <KeyLink policy={policy} value={key} />}
          {showsPolicies && !isLongName && <span class="badge cut">{policy}</span>}
          {unit === "denials" && <DenialBadge entry={entry} />}
          {count > 0 && <span class="number">{formatExact(count)}</span>}
        </div>
        {showsPolicies && isLongName && <div class="badge whole">{policy}</div>}
        {count > 0 && <Bar share={count / maxCount} tone={tone} />}
      </li>
    );
  }

  return (
    <Card title={title} aside={isPaused ? "paused" : unit}>
      <div class="ranking" ref={list}>
        <Rows
          items={visibleEntries}
          renderRow={renderRow}
          initialCount={10}
          emptyText={isLoading ? "Loading…" : "No keys in this range."}
        />
      </div>
      {unlisted > 0 && (
        <p class="muted">
          {plural(unlisted, "more denial")} for keys {others}.
        </p>
      )}
      {note && <p class="muted">{note}</p>}
    </Card>
  );
}

/** Returns `value` or, while `isFrozen`, the last value from before. */
function useFrozen<T>(value: T, isFrozen: boolean): T {
  const last = useRef(value);
  if (!isFrozen) last.current = value;
  return last.current;
}

function DenialBadge({ entry: { policy, limitName, blockedMs } }: { entry: RankingEntry }) {
  if (blockedMs) return <span class="badge bad">blocked for {formatDuration(blockedMs)}</span>;
  if (blockedMs === null) return <span class="badge bad">blocked</span>;
  if (!limitName) return undefined;

  const reason = DENIAL_WORDS.get(limitName);
  // The only limit of a policy has the policy's name, which would add nothing.
  if (reason === undefined && limitName === policy) return undefined;
  return <span class="badge bad cut">{reason ?? `by ${limitName}`}</span>;
}
