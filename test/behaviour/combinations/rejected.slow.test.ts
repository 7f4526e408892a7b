// docs/reference/calls.md has a table of the combinations of features that Tidegate rejects. This test tries the
// combinations (try-features.ts), reduces the rejections to their simplest causes, and expects exactly those of
// REASONS. It then writes REASONS into the page, and fails if that changed it.
// @module-tag release

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { isLong } from "tidegate-test-support/size";
import { test } from "vitest";
import { nameRejections } from "./name-rejections.ts";
import { COORDINATIONS, tryFeatures } from "./try-features.ts";

const PAGE = new URL("../../../docs/reference/calls.md", import.meta.url);
const TABLE_HEAD = "| rejected | with | why |\n|---|---|---|\n";

/** A row of the table. It explains the rejection of each of its features in each of its circumstances. */
interface Reason {
  readonly features: readonly string[];
  readonly circumstances: readonly string[];
  readonly reason: string;
}

const REASONS: readonly Reason[] = [
  {
    features: ["`sliding-log`", "`leaky-bucket`", "`concurrency`"],
    circumstances: ["`gossip`"],
    reason: "They depend on the time or order of requests, so nodes cannot divide them",
  },
  {
    features: ["the call `usage`"],
    circumstances: ["`hybrid`"],
    reason: "Redis lacks the units that nodes have not reported yet. Use `peek`",
  },
  {
    features: ["a soft limit"],
    circumstances: ["`gossip`"],
    reason: "Without a single count, no node can tell which request exceeds the limit",
  },
  {
    features: ["an override with a log", "an override with permits"],
    circumstances: ["`gossip`"],
    reason: "An override or a plan cannot have a limit that `gossip` rejects in a policy",
  },
  {
    features: ["`blockFor`"],
    circumstances: ["`hybrid`", "`gossip`"],
    reason: "Counts are estimates, so a caller within the limit could be blocked",
  },
  {
    features: ["a request's `plan`", "a request's `limits`"],
    circumstances: ["`gossip`"],
    reason: "Other nodes receive only the counts, and not the request's limits. Use an override",
  },
  {
    features: ["the call `block`"],
    circumstances: ["`hybrid`", "`gossip`"],
    reason: "Other nodes would still allow the key. Use an override",
  },
  {
    features: ["`leaky-bucket`", "`concurrency`", "an override with permits"],
    circumstances: ["forward auth", "Envoy"],
    reason: "A proxy can neither delay a request nor release a permit",
  },
  {
    features: ["a request's `limits`"],
    circumstances: ["a request's `plan`"],
    reason: "Both choose the request's limits, so pass only one",
  },
  {
    features: ["`chargeDenied`"],
    circumstances: ["`id`"],
    reason: "A denial is stored only briefly, so a later repetition would be charged again",
  },
  {
    features: ["`chargeDenied`"],
    circumstances: ["HTTP", "the client"],
    reason: "Any caller could charge a key beyond its limit. Use `reserve` and `settle`",
  },
];

test("the docs list the combinations that are rejected, each with its reason", async (context) => {
  const explained = REASONS.flatMap(({ features, circumstances }) =>
    features.flatMap((feature) =>
      circumstances.map((circumstance) => `${feature} + ${circumstance}`),
    ),
  );

  const tries = await tryFeatures(context, isLong ? COORDINATIONS : ["local"]);

  assert.deepEqual(nameRejections(tries).sort(), explained.sort());
  updatePage();
});

/** Writes REASONS into the page, and fails if that changed it. */
function updatePage(): void {
  const rows = REASONS.map(
    ({ features, circumstances, reason }) =>
      `| ${features.join(", ")} | ${circumstances.join(", ")} | ${reason} |\n`,
  );
  const page = readFileSync(PAGE, "utf8");
  const [before, after] = page.split(TABLE_HEAD) as [string, string];
  const afterOldRows = after.replace(/^(\|.*\n)*/, "");
  const written = before + TABLE_HEAD + rows.join("") + afterOldRows;
  if (written === page) return;

  writeFileSync(PAGE, written);
  assert.fail("the table in docs/reference/calls.md was stale, and is written now; commit it");
}
