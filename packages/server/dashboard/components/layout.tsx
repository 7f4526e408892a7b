// The building blocks of every page: headings, cards, lists of facts and notices.

import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import type { Problem } from "../api.ts";
import { withLocalTimes } from "../format.ts";

/** The name of a colour in the style sheets. */
export type Tone = "accent" | "good" | "warn" | "bad" | "muted" | "violet";

interface PageHeadProps {
  /** The title of the browser tab, and the default of `heading`. */
  title: string;
  heading?: ComponentChildren;
  note?: ComponentChildren;
  /** The buttons beside the heading. */
  children?: ComponentChildren;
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
  title: ComponentChildren;
  aside?: ComponentChildren;
  children: ComponentChildren;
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

interface FactsProps {
  /** Values by their label. Undefined values are omitted. */
  of: Record<string, ComponentChildren>;
  className?: string;
}

export function Facts({ of, className = "facts" }: FactsProps) {
  const facts = Object.entries(of).filter(([, value]) => value !== undefined);

  return (
    <dl class={className}>
      {facts.map(([label, value]) => (
        <div key={label}>
          <dt>{label}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

/** A bar that is filled to a `share` from 0 to 1. It has no label, so the number must stand beside it. */
export function Bar({ share, tone }: { share: number; tone: Tone }) {
  return (
    <div class={`bar ${tone}`}>
      <div style={{ width: `${100 * share}%` }} />
    </div>
  );
}

export function ProblemNotice({ problem }: { problem: Problem | undefined }) {
  if (problem === undefined) return undefined;

  return (
    <p class="notice bad" role="alert">
      {withLocalTimes(problem.detail)}
    </p>
  );
}

/** Stands in for data that has not arrived. */
export function Loading({ problem }: { problem: Problem | undefined }) {
  if (problem) return <ProblemNotice problem={problem} />;
  return (
    <p class="empty" aria-busy="true">
      Loading…
    </p>
  );
}

/** Renders the names between backticks as code. */
export function withCode(sentence: string) {
  // split() puts the text of the group at the odd indexes.
  return sentence
    .split(/`([^`]+)`/)
    .map((text, index) => (index % 2 === 1 ? <code>{text}</code> : text));
}
