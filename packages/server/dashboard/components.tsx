// Small components that several pages use.

import type { ComponentChildren as Children } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { PolicyEntry, PolicyTraffic } from "../src/node/resources.ts";
import { type Problem, useResource } from "./api.ts";
import { exact, linkTo, localTime, percent, short } from "./format.ts";
import { useService } from "./service.ts";

interface PageHeadProps {
  title: string;
  heading?: Children;
  note?: Children;
  children?: Children;
}

export function PageHead({ title, heading = title, note, children }: PageHeadProps) {
  useEffect(() => {
    document.title = `${title} · Tidegate`;
  }, [title]);

  return (
    <div class="page-head">
      <div>
        <h1>{heading}</h1>
        <p class="muted">{note}</p>
      </div>
      {children && <div class="actions">{children}</div>}
    </div>
  );
}

interface CardProps {
  title: Children;
  aside?: Children;
  children: Children;
}

export function Card({ title, aside, children }: CardProps) {
  return (
    <section class="card">
      <div class="card-head">
        <h2>{title}</h2>
        <div class="actions muted">{aside}</div>
      </div>
      {children}
    </section>
  );
}

/** Shows the names between backticks as code. */
export const withCode = (sentence: string) =>
  sentence.split(/`([^`]+)`/).map((part, index) => (index % 2 ? <code>{part}</code> : part));

/** Strangers choose keys, so invisible characters are shown as escapes. */
export function Key({ value }: { value: string }) {
  const visible = value.replace(
    /[\p{C}\u2028\u2029]|^\s|\s$/gu,
    (character) => `\\u{${character.codePointAt(0)?.toString(16)}}`,
  );

  return (
    <bdi class="key" title={visible}>
      {visible}
    </bdi>
  );
}

export function KeyLink({ policy, value }: { policy: string; value: string }) {
  return (
    <a class="cut" href={linkTo("key", { policy, key: value })}>
      <Key value={value} />
    </a>
  );
}

export const PolicyLink = ({ name }: { name: string }) => (
  <a href={linkTo("policy", { name })}>{name}</a>
);

export function Reach({ code }: { code: PolicyEntry["code"] }) {
  if (code === undefined) return undefined;
  const names = code.applications.join(", ");

  return code.isRunning ? (
    <p class="muted">Changes reach only the processes of {names} that have joined.</p>
  ) : (
    <p class="notice warn">No process of {names} is connected. Changes apply when one joins.</p>
  );
}

interface BylineProps {
  origin: PolicyEntry["origin"];
  code?: PolicyEntry["code"];
}

export function Byline({ origin, code }: BylineProps) {
  const source = useService().status.servesExamples
    ? "Example policy"
    : "From the configuration file";
  if (code && !origin) return <p class="muted">From the code of {code.applications.join(", ")}</p>;
  if (origin === undefined) return <p class="muted">{source}</p>;

  const { reason, author, caller, at } = origin;
  const by = author === caller ? author : `${author} (as ${caller})`;

  return (
    <p class="muted">
      “{reason}” · {by === "local" ? "a local user" : by} · {localTime(at)}
    </p>
  );
}

export const ProblemNotice = ({ problem }: { problem: Problem | undefined }) =>
  problem && (
    <p class="notice bad" role="alert">
      {problem.detail}
    </p>
  );

export function Loading({ problem }: { problem: Problem | undefined }) {
  if (problem) return <ProblemNotice problem={problem} />;
  return (
    <p class="empty" aria-busy="true">
      Loading…
    </p>
  );
}

/** Names with values. Omits undefined values. */
export function Facts({ of, kind = "facts" }: { of: Record<string, Children>; kind?: string }) {
  const facts = Object.entries(of).filter(([, value]) => value !== undefined);
  return (
    <dl class={kind}>
      {facts.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

type Counts = Pick<PolicyTraffic, "allowed" | "denied" | "distinctKeys" | "degraded">;

/**
 * Returns the sums of some traffic, for Facts.
 * @param isPartial whether an unknown part is missing
 */
export function trafficFacts(traffic: readonly (Counts | undefined)[], isPartial: boolean) {
  const sum = (name: keyof Counts) => traffic.reduce((total, one) => total + (one?.[name] ?? 0), 0);
  const denied = sum("denied");
  const requests = sum("allowed") + denied;
  const share = <small>{percent(denied, requests)}</small>;

  return {
    Requests: (
      <>
        {short(requests)}
        {isPartial && (
          <>
            {" "}
            <small>+ unknown</small>
          </>
        )}
      </>
    ),
    Denied:
      denied > 0 ? (
        <>
          <span class="bad">{short(denied)}</span> {share}
        </>
      ) : (
        "0"
      ),
    "Distinct keys": short(sum("distinctKeys")),
    Degraded: sum("degraded") > 0 ? <span class="warn">{short(sum("degraded"))}</span> : undefined,
  };
}

/** Illustrates a number that stands beside it. */
export function Bar({ share, tone }: { share: number; tone: string }) {
  return (
    <div class={`bar ${tone}`}>
      <div style={{ width: `${100 * share}%` }} />
    </div>
  );
}

interface RowsProps<T> {
  items: readonly T[];
  row: (item: T) => Children;
  empty: string;
  size?: number;
}

/** A list that renders a limited number of rows, and more on demand. */
export function Rows<T>({ items, row, empty, size = 25 }: RowsProps<T>) {
  const [shown, setShown] = useState(size);
  if (items.length === 0) return <p class="empty">{empty}</p>;

  return (
    <>
      <ul class="rows">{items.slice(0, shown).map(row)}</ul>
      {items.length > shown && (
        <button type="button" class="more" onClick={() => setShown(2 * shown)}>
          Show more ({exact(items.length - shown)} left)
        </button>
      )}
    </>
  );
}

/** Returns a search field, its text, and a test for it. */
export function useFilter(label: string) {
  const [text, setText] = useState("");
  return {
    text,
    field: (
      <input
        type="search"
        class="filter"
        aria-label={label}
        placeholder={label}
        value={text}
        onInput={withValue(setText)}
      />
    ),
    matches: (value: string) => value.toLowerCase().includes(text.toLowerCase()),
  };
}

/** The most items that the service sends at once. */
const MAX_PAGE = 1_000;

/**
 * Polls the start of a list that the service searches. Returns the search field, and a function that renders the rows.
 * @param filter further parameters
 */
export function useSearch<Page extends { total: number }>(
  path: string,
  version: unknown,
  label: string,
  filter: object = {},
) {
  const { text: search, field } = useFilter(label);
  const [limit, setLimit] = useState(25);
  const query = new URLSearchParams({ ...filter, search, limit: String(limit) });
  const resource = useResource<Page>(`${path}?${query}`, version, 10_000);

  const rows = (items: readonly Children[], empty: string) => {
    if (items.length === 0) return <p class="empty">{empty}</p>;

    const left = (resource.data?.total ?? 0) - items.length;

    const more =
      items.length < MAX_PAGE ? (
        <button type="button" class="more" onClick={() => setLimit(Math.min(2 * limit, MAX_PAGE))}>
          Show more ({exact(left)} left)
        </button>
      ) : (
        <p class="empty">Filter to find the other {exact(left)}.</p>
      );

    return (
      <>
        <ul class="rows">{items}</ul>
        {left > 0 && more}
      </>
    );
  };

  return { ...resource, field, rows };
}

/** Returns a listener that passes the value of its field. */
export function withValue(receive: (value: string) => void) {
  return (event: { currentTarget: HTMLInputElement | HTMLSelectElement }) =>
    receive(event.currentTarget.value);
}

/** Returns a listener that passes the fields of its form. */
export function withFields(receive: (fields: FormData) => void) {
  return (event: SubmitEvent & { currentTarget: HTMLFormElement }) => {
    event.preventDefault();
    receive(new FormData(event.currentTarget));
  };
}
