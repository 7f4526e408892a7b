// Writes the table of rejected combinations in docs/calls.md, and fails if that changed it.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { isLong } from "tidegate-test-support/size";
import { test } from "vitest";
import { COORDINATIONS, type Try, tryFeatures } from "./try-features.ts";

const PAGE = new URL("../../../docs/calls.md", import.meta.url);
const HEAD = "| rejected | with | why |\n|---|---|---|\n";

/** Each reason has the rejections that it explains, as describe() names them: the features, and their circumstances. */
const REASONS: readonly (readonly [features: string[], circumstances: string[], reason: string])[] =
  [
    [
      ["`sliding-log`", "`leaky-bucket`", "`concurrency`"],
      ["`gossip`"],
      "The time or the order of their units matters, so nodes cannot divide them",
    ],
    [
      ["the call `usage`"],
      ["`hybrid`"],
      "The store lacks the units on credit. It works for limits without credit; otherwise use `peek`",
    ],
    [["a soft limit"], ["`gossip`"], "Only one count can tell which request exceeds it"],
    [
      ["an override with a log", "an override with permits"],
      ["`gossip`"],
      "As above, for all those limits, and in plans too",
    ],
    [
      ["`blockFor`"],
      ["`hybrid`", "`gossip`"],
      "A node may deny a caller who keeps the limit, because its count is an estimate",
    ],
    [
      ["a request's `plan`", "a request's `limits`"],
      ["`gossip`"],
      "Peers receive only counts, and find the limits of a key by themselves. Use an override",
    ],
    [
      ["the call `block`"],
      ["`hybrid`", "`gossip`"],
      "Other nodes would still allow the key. Use an override",
    ],
    [
      ["`leaky-bucket`", "`concurrency`", "an override with permits"],
      ["forward auth", "Envoy"],
      "A proxy can neither delay a request nor release a permit",
    ],
    [["a request's `limits`"], ["a request's `plan`"], "Each is a whole list of limits"],
    [
      ["`chargeDenied`"],
      ["`id`"],
      "A denial is stored only briefly, so a later repetition would be charged again",
    ],
    [
      ["`chargeDenied`"],
      ["HTTP", "the client"],
      "It would let every caller who may check put keys in debt. Use `reserve` and `settle`",
    ],
  ];

/**
 * Names the rejections of single features, of calls, and of pairs. A rejection that a simpler one implies is left out.
 */
function describe(tries: readonly Try[]): string[] {
  const rejected = tries.filter(({ isRejected }) => isRejected);
  const implies = (simple: Try, one: Try) =>
    simple !== one &&
    simple.other === "" &&
    simple.coordination === one.coordination &&
    (simple.frontend === "library" || simple.frontend === one.frontend) &&
    (simple.feature === "any policy" || [one.feature, one.other].includes(simple.feature)) &&
    (simple.call === "" || simple.call === (one.call || "check"));
  const own = rejected.filter((one) => !rejected.some((simple) => implies(simple, one)));
  const groups = Map.groupBy(own, ({ feature, other, frontend, call }) => {
    const name = feature === "any policy" ? `the call \`${call}\`` : feature;
    return `${name} + ${other || (frontend === "library" ? "" : frontend)}`;
  });
  return [...groups].flatMap(([name, some]) => {
    const found = COORDINATIONS.filter((one) =>
      some.some(({ coordination }) => coordination === one),
    );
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
  const explained = REASONS.flatMap(([features, circumstances]) =>
    features.flatMap((feature) => circumstances.map((one) => `${feature} + ${one}`)),
  );
  const tries = await tryFeatures(context, isLong ? COORDINATIONS : ["local"]);
  assert.deepEqual(describe(tries).sort(), explained.sort());
  const rows = REASONS.map(
    ([features, circumstances, reason]) =>
      `| ${features.join(", ")} | ${circumstances.join(", ")} | ${reason} |\n`,
  );
  const page = readFileSync(PAGE, "utf8");
  const [before, after] = page.split(HEAD) as [string, string];
  const written = before + HEAD + rows.join("") + after.replace(/^(\|.*\n)*/, "");
  if (written === page) return;
  writeFileSync(PAGE, written);
  assert.fail("the table in docs/calls.md was stale, and is written now; commit it");
});
