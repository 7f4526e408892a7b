// Builds the events that the history shows beside its traffic: deployments, reloads, losses and outages. They come from
// spans. A span is a period that a node has recorded, such as its own lifetime or an outage of Redis. While it lasts,
// the node keeps updating `seenMs`. If it ends properly, the node sets `isOver`.

import { MINUTE_MS, type Span } from "tidegate-control";
import { toIso } from "tidegate-control/base";
import type { HistoryEvent } from "../history-resources.ts";

/** A node writes at least once a minute. */
export const SILENT_MS = 3 * MINUTE_MS;
/** Starts and stops of one application with shorter pauses are one deployment. */
const DEPLOYMENT_MS = 2 * MINUTE_MS;

/** An outage that a node notices this soon after its start may have begun earlier. */
const FIRST_CONTACT_MS = 10_000;

/** The beginning or the end of a node's lifetime. */
interface Transition {
  readonly atMs: number;
  readonly node: string;
  readonly verb: "started" | "stopped" | "went silent";
}

interface EventTimes {
  /** The start of the range. */
  readonly fromMs: number;
  /** Up to this time, the spans have their latest state. */
  readonly knownMs: number;
  readonly nowMs: number;
}

export function findEvents(
  spans: readonly Span[],
  { fromMs, knownMs, nowMs }: EventTimes,
): HistoryEvent[] {
  const sorted = spans.toSorted((a, b) => a.atMs - b.atMs);
  const silent = new Set(findSilent(spans, knownMs));
  const transitions = sorted
    .filter(({ kind }) => kind === "node")
    .flatMap((lifetime) => findTransitions(lifetime, { isSilent: silent.has(lifetime) }))
    .filter(({ atMs }) => atMs >= fromMs)
    .sort((a, b) => a.atMs - b.atMs);

  return [...findDeployments(transitions), ...findIncidents(sorted, nowMs)];
}

/** Returns the lifetimes that have no recorded end: the process crashed, or could not write its last history. */
export function findSilent(spans: readonly Span[], knownMs: number): Span[] {
  return spans.filter((span) => {
    if (span.kind !== "node" || span.isOver) return false;
    const restartMs = findRestart(span, spans);
    return hasEnded(span, knownMs) || restartMs <= knownMs;
  });
}

/** Returns the time at which another process took the node's name after this span; Infinity if none has. */
export function findRestart({ node, atMs, seenMs }: Span, spans: readonly Span[]): number {
  const successors = spans.filter(
    (other) =>
      other.kind === "node" && other.node === node && other.atMs > atMs && other.atMs >= seenMs,
  );
  return Math.min(...successors.map((successor) => successor.atMs));
}

function hasEnded({ isOver, seenMs }: Span, knownMs: number): boolean {
  return isOver || seenMs < knownMs - SILENT_MS;
}

function findTransitions(lifetime: Span, { isSilent }: { isSilent: boolean }): Transition[] {
  const { node, atMs, seenMs, isOver } = lifetime;
  const start: Transition = { atMs, node, verb: "started" };
  if (!isOver && !isSilent) return [start];
  return [start, { atMs: seenMs, node, verb: isOver ? "stopped" : "went silent" }];
}

/** Returns the reloads, losses and outages. Several nodes see the same outage, so overlapping ones are merged. */
function findIncidents(sortedSpans: readonly Span[], nowMs: number): HistoryEvent[] {
  const events: HistoryEvent[] = [];
  let outage: HistoryEvent | undefined;

  for (const span of sortedSpans) {
    const { kind, node, reason } = span;
    const at = toIso(span.atMs);

    if (kind === "reload") {
      events.push({ at, kind, node, text: `Node ${node} applied a new configuration.` });
    } else if (kind === "loss") {
      events.push({ at, kind, node, text: `Node ${node} found that counts were lost: ${reason}.` });
    } else if (kind !== "node") {
      // The end of an outage may be recorded after the range, so its silence is measured up to the present.
      const hasStopped = hasEnded(span, nowMs) || findRestart(span, sortedSpans) < Infinity;
      const until = hasStopped ? toIso(span.seenMs) : undefined;
      if (outage !== undefined && lastsUntil(outage, at)) {
        // The event now stands for several nodes, so it names none.
        outage.node = undefined;
        outage.until = laterEnd(outage.until, until);
      } else {
        const text = reason ? `Redis did not answer: ${reason}.` : "Redis did not answer.";
        outage = { at, until, kind, node, text };
        if (followsStart(span, sortedSpans)) outage.mayBeLonger = true;
        events.push(outage);
      }
      if (hasStopped && !span.isOver) outage.mayBeLonger = true;
    }
  }
  return events;
}

function followsStart({ node, atMs }: Span, spans: readonly Span[]): boolean {
  const isJustBefore = (startMs: number) => startMs <= atMs && atMs - startMs < FIRST_CONTACT_MS;
  return spans.some(
    (other) => other.kind === "node" && other.node === node && isJustBefore(other.atMs),
  );
}

/** An outage without an end is still going on. */
function lastsUntil({ until }: HistoryEvent, time: string): boolean {
  return until === undefined || until >= time;
}

/** Undefined stands for an end that has not come yet. */
function laterEnd(first: string | undefined, second: string | undefined): string | undefined {
  if (first === undefined || second === undefined) return undefined;
  return first > second ? first : second;
}

/** Makes one event of the transitions of an application, or of the services, that follow each other closely. */
function findDeployments(transitions: readonly Transition[]): HistoryEvent[] {
  // The process of an application is named "shop@host:pid". The name of a service has no "@".
  const applicationOf = ({ node }: Transition) => /^(?<name>.+?)@/.exec(node)?.groups?.name;

  return [...Map.groupBy(transitions, applicationOf)].flatMap(([application, group]) =>
    splitAtPauses(group).map((deployment) => describeDeployment(deployment, application)),
  );
}

type Deployment = [Transition, ...Transition[]];

function splitAtPauses(transitions: readonly Transition[]): Deployment[] {
  const deployments: Deployment[] = [];
  let previousMs = -Infinity;
  for (const transition of transitions) {
    if (transition.atMs - previousMs > DEPLOYMENT_MS) deployments.push([transition]);
    else deployments.at(-1)?.push(transition);
    previousMs = transition.atMs;
  }
  return deployments;
}

function describeDeployment(deployment: Deployment, application: string | undefined): HistoryEvent {
  const { atMs, node, verb } = deployment[0];
  const at = toIso(atMs);
  if (deployment.length === 1) return { at, kind: "node", node, text: `Node ${node} ${verb}.` };

  const byVerb = Map.groupBy(deployment, (transition) => transition.verb);
  const totals = Array.from(byVerb, ([action, group]) => `${group.length} ${action}`);
  const subject = application ? `Processes of ${application}` : "Nodes";
  return { at, kind: "node", text: `${subject}: ${totals.join(", ")}.` };
}
