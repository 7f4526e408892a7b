// The history shows events beside its traffic. They are made from spans: periods that a node has recorded, such as its
// own lifetime or an outage of Redis. A span begins `atMs`, its node last confirmed it at `seenMs`, and it `isOver` if
// it ended properly. The reader knows the state of the spans up to `knownMs`. A node confirms its spans every minute,
// and one that has not for three minutes has gone silent.

import assert from "node:assert/strict";
import { test } from "vitest";
import { findEvents, findSilent } from "../../../src/node/history/events.ts";

const MINUTE_MS = 60_000;

/** A span that was confirmed for one minute, and never ended properly. */
const UNFINISHED = { node: "a", atMs: 0, seenMs: MINUTE_MS, isOver: false };

test("an outage that is no longer confirmed ends at its last confirmation", () => {
  const outage = { ...UNFINISHED, kind: "outage" as const };
  const endSeenAt = (nowMs: number) =>
    findEvents([outage], { fromMs: 0, knownMs: MINUTE_MS, nowMs })[0]!.until;

  assert.equal(endSeenAt(MINUTE_MS + 10_000), undefined);
  assert.equal(endSeenAt(15 * MINUTE_MS), "1970-01-01T00:01:00.000Z");
});

test("a node that no longer confirms its lifetime has gone silent", () => {
  const lifetime = { ...UNFINISHED, kind: "node" as const };
  const silentAt = (knownMs: number) => findSilent([lifetime], knownMs).map(({ node }) => node);

  assert.deepEqual(silentAt(2 * MINUTE_MS), []);
  assert.deepEqual(silentAt(5 * MINUTE_MS), ["a"]);
});

test("an outage that a node finds at its start, or never saw end, may be longer", () => {
  const mayBeLonger = (outage: object) => {
    const spans = [
      { ...UNFINISHED, kind: "node" as const, seenMs: 15 * MINUTE_MS },
      { ...UNFINISHED, kind: "outage" as const, ...outage },
    ];
    const events = findEvents(spans, { fromMs: 0, knownMs: 15 * MINUTE_MS, nowMs: 15 * MINUTE_MS });
    return events.find(({ kind }) => kind === "outage")!.mayBeLonger;
  };

  assert.equal(mayBeLonger({ atMs: 30_000, isOver: true }), undefined);
  assert.equal(mayBeLonger({ atMs: 1_000, isOver: true }), true);
  assert.equal(mayBeLonger({ atMs: 30_000, isOver: false }), true);
});

test("a deployment is one event for each application", () => {
  const life = (node: string, startSecond: number, endSecond?: number) => ({
    kind: "node" as const,
    node,
    atMs: 1_000 * startSecond,
    seenMs: 1_000 * (endSecond ?? 900),
    isOver: endSecond !== undefined,
  });
  // A rolling update: each new process of "shop" starts five seconds before an old one stops.
  const spans = [1, 2, 3].flatMap((pid) => [
    life(`shop@old:${pid}`, 0, 100 * pid),
    life(`shop@new:${pid}`, 100 * pid - 5),
  ]);
  // These do not belong to it: another application, and a much later start.
  spans.push(life("blog@a:1", 150), life("shop@new:4", 800));

  const events = findEvents(spans, { fromMs: 60_000, knownMs: 900_000, nowMs: 900_000 });
  assert.deepEqual(
    events.map(({ text }) => text),
    [
      "Processes of shop: 3 started, 3 stopped.",
      "Node shop@new:4 started.",
      "Node blog@a:1 started.",
    ],
  );
});
