// A ranking of keys. It pauses under the pointer or the focus, so that a click never hits another key.

import { useRef } from "preact/hooks";
import { DENIAL_WORDS } from "../src/base/words.ts";
import { Bar, Card, Key, KeyLink, Rows } from "./components.tsx";
import { exact, plural } from "./format.ts";

interface Ranked {
  key: string;
  count: number;
  policy?: string;
  limitName?: string | undefined;
}

interface TopKeysProps {
  title: string;
  unit: string;
  tone: string;
  policy?: string;
  keys: readonly Ranked[] | undefined;
  total?: number | undefined;
  isHashed?: boolean;
}

/** Either the ranking has a policy, or each key has one. `total` includes the keys that the ranking lacks. */
export function TopKeys({
  title,
  unit,
  tone,
  policy,
  keys = [],
  total = 0,
  isHashed,
}: TopKeysProps) {
  const element = useRef<HTMLDivElement>(null);
  const shown = useRef(keys);
  const isPaused = element.current?.querySelector("li:hover, li:focus-within");
  if (!isPaused) shown.current = keys;
  const rest = keys.reduce((left, { count }) => left - count, total);
  const max = shown.current[0]?.count ?? 1;

  const row = (entry: Ranked) => (
    <li key={`${entry.policy} ${entry.key}`}>
      <div class="line">
        {isHashed ? (
          <Key value={entry.key} />
        ) : (
          <KeyLink policy={entry.policy ?? policy!} value={entry.key} />
        )}
        {entry.policy && !isLong(entry.policy) && <span class="badge cut">{entry.policy}</span>}
        {unit === "denials" && limitBadge(entry, entry.policy ?? policy)}
        <span class="number">{exact(entry.count)}</span>
      </div>
      {isLong(entry.policy) && <div class="badge whole">{entry.policy}</div>}
      <Bar share={entry.count / max} tone={tone} />
    </li>
  );

  return (
    <Card title={title} aside={isPaused ? "paused" : unit}>
      <div class="ranking" ref={element}>
        <Rows items={shown.current} row={row} size={10} empty="No keys in this range." />
      </div>
      {rest > 0 && <p class="muted">{plural(rest, "more denial")} for keys that are not listed.</p>}
    </Card>
  );
}

/** A long name has a line of its own, because the names of Envoy's rules differ only at their ends. */
const isLong = (name = "") => name.length > 20;

/** The only limit of a policy has the policy's name. */
function limitBadge({ limitName = "" }: Ranked, policy: string | undefined) {
  const words =
    DENIAL_WORDS.get(limitName) ?? (limitName && limitName !== policy && `by ${limitName}`);
  return words && <span class="badge bad cut">{words}</span>;
}
