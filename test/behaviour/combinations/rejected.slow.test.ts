// Writes the table of rejected combinations in docs/calls.md, and fails if that changed it.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { isLong } from "tidegate-test-support/size";
import { test } from "vitest";
import { COORDINATIONS, type Try, tryFeatures } from "./try-features.ts";

const PAGE = new URL("../../../docs/calls.md", import.meta.url);
const HEAD = "| rejected | with | why |\n|---|---|---|\n";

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
    reason: "The time or the order of their units matters, so nodes cannot divide them",
  },
  {
    features: ["the call `usage`"],
    circumstances: ["`hybrid`"],
    reason:
      "The store lacks the units on credit. It works for limits without credit; otherwise use `peek`",
  },
  {
    features: ["a soft limit"],
    circumstances: ["`gossip`"],
    reason: "Only one count can tell which request exceeds it",
  },
  {
    features: ["an override with a log", "an override with permits"],
    circumstances: ["`gossip`"],
    reason: "As above, for all those limits, and in plans too",
  },
  {
    features: ["`blockFor`"],
    circumstances: ["`hybrid`", "`gossip`"],
    reason: "A node may deny a caller who keeps the limit, because its count is an estimate",
  },
  {
    features: ["a request's `plan`", "a request's `limits`"],
    circumstances: ["`gossip`"],
    reason:
      "Peers receive only counts, and find the limits of a key by themselves. Use an override",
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
    reason: "Each is a whole list of limits",
  },
  {
    features: ["`chargeDenied`"],
    circumstances: ["`id`"],
    reason: "A denial is stored only briefly, so a later repetition would be charged again",
  },
  {
    features: ["`chargeDenied`"],
    circumstances: ["HTTP", "the client"],
    reason: "It would let every caller who may check put keys in debt. Use `reserve` and `settle`",
  },
];

/** Whether the rejection of a single feature or call already explains that of `one`. */
function implies(simple: Try, one: Try): boolean {
  return (
    simple !== one &&
    simple.other === "" &&
    simple.coordination === one.coordination &&
    (simple.frontend === "library" || simple.frontend === one.frontend) &&
    (simple.feature === "any policy" || [one.feature, one.other].includes(simple.feature)) &&
    (simple.call === "" || simple.call === (one.call || "check"))
  );
}

/** Names each rejection as "feature + circumstance". A rejection that a simpler one implies is left out. */
function nameRejections(tries: readonly Try[]): string[] {
  const rejected = tries.filter(({ isRejected }) => isRejected);
  const own = rejected.filter((one) => !rejected.some((simple) => implies(simple, one)));
  const groups = Map.groupBy(own, ({ feature, other, frontend, call }) => {
    const name = feature === "any policy" ? `the call \`${call}\`` : feature;
    return `${name} + ${other || (frontend === "library" ? "" : frontend)}`;
  });

  return [...groups].flatMap(([name, some]) => {
    const found = COORDINATIONS.filter((one) =>
      some.some(({ coordination }) => coordination === one),
    );
    // Neither a second feature nor a frontend: the coordination is the circumstance.
    if (name.endsWith(" + ")) return found.map((one) => `${name}\`${one}\``);

    // A pair or a frontend that is rejected wherever it could be tried needs no coordination.
    const [{ feature, other, frontend }] = some as [Try];
    const tried = tries.filter(
      (one) => one.feature === feature && one.other === other && one.frontend === frontend,
    );
    const isAll = tried.every((one) => one.isRejected || found.includes(one.coordination));
    return isAll ? name : found.map((one) => `${name} and \`${one}\``);
  });
}

test("the docs list the combinations that are rejected, each with its reason", async (context) => {
  const explained = REASONS.flatMap(({ features, circumstances }) =>
    features.flatMap((feature) => circumstances.map((one) => `${feature} + ${one}`)),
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
  const [before, after] = page.split(HEAD) as [string, string];
  const written = before + HEAD + rows.join("") + after.replace(/^(\|.*\n)*/, "");
  if (written === page) return;

  writeFileSync(PAGE, written);
  assert.fail("the table in docs/calls.md was stale, and is written now; commit it");
}
