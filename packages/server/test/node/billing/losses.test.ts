import assert from "node:assert/strict";
import { test } from "vitest";
import { ProcessLosses } from "../../../src/node/billing/losses.ts";

const DAY_MS = 86_400_000;

/** Returns a function that sends a heartbeat, and lists the entries that Redis then has. */
function connect(losses: ProcessLosses, entries = new Set<string>()) {
  return () => {
    const news = losses.listNews({ isDone: false });
    for (const { text } of news.added) entries.add(text);
    for (const text of news.removed) entries.delete(text);
    news.confirm();
    return [...entries];
  };
}

test("the date of a move is sent only until Redis has it, so that an emptied Redis is named", () => {
  const losses = new ProcessLosses();
  let isSent = false;
  losses.adopt({ keptSinceMs: 5, losses: [] }, () => {
    isSent = true;
  });
  assert.deepEqual([losses.listNews({ isDone: false }).keptSinceMs, isSent], [5, false]);

  connect(losses)();
  assert.deepEqual([losses.listNews({ isDone: false }).keptSinceMs, isSent], [undefined, true]);
});

test("the dropped units of a policy share one entry for each day", () => {
  const losses = new ProcessLosses();
  const sendHeartbeat = connect(losses);
  for (const atMs of [1_000, 2_000, 3_000, DAY_MS]) {
    const times = { fromMs: atMs, toMs: atMs };
    losses.addDropped({ kind: "dropped", node: "web-1", policy: "api", units: 2, ...times });
    sendHeartbeat();
  }

  const entries = sendHeartbeat().map((text) => JSON.parse(text));
  assert.deepEqual(
    entries.map(({ units, fromMs, toMs }) => [units, fromMs, toMs]),
    [
      [6, 1_000, 3_000],
      [2, DAY_MS, DAY_MS],
    ],
  );
});

test("the successor of a backlog from 0.3 removes the entry with its own name", () => {
  const losses = new ProcessLosses();
  losses.succeedOwnName();
  losses.begin("web-1:8080");
  const entries = connect(losses, new Set(["web-1:8080", "web-2:8080"]))();
  assert.match(entries.join(), /^web-2:8080,web-1:8080 \w+$/);
});
