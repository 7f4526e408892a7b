// The block of a pattern, and the more specific overrides that it meets.

import assert from "node:assert/strict";
import { type OverrideOptions, tokenBucket } from "tidegate";
import { test } from "vitest";
import { compileWithoutNode } from "../../../src/policy/compile-policy.ts";

const limits = [tokenBucket({ capacity: 5, refill: "1/d" })];

for (const [pattern, source, expected] of [
  ["org:*", "the code", ["org:*", "org:*", "org:*"]],
  ["org:*", "a change", ["org:*", "org:*", "org:*"]],
  ["*", "the code", ["org:written", "org:changed", "*"]],
  ["*", "a change", ["org:written", "org:changed", "*"]],
  ["*", "a change of 0.2", ["*", "*", "*"]],
] as const) {
  test(`a block of ${pattern} from ${source} leaves the other overrides intact`, () => {
    const { overrides } = compileWithoutNode("api", { limits });
    const change = (override: OverrideOptions, blocksAll?: boolean) =>
      overrides.setLayers(override.key, [{ override, change: {}, blocksAll }], 0);
    const matches = () =>
      ["org:written", "org:changed", "org:other"].map((key) => overrides.find(key, 0)?.options.key);
    overrides.set("org:written", [{ key: "org:written", unlimited: true }]);
    change({ key: "org:changed", unlimited: true });

    const block = { key: pattern, blocked: true };
    if (source === "the code") overrides.set(pattern, [block]);
    else change(block, source === "a change of 0.2");
    assert.deepEqual(matches(), expected);

    overrides.set(pattern, []);
    overrides.setLayers(pattern, [], 0);
    assert.deepEqual(matches(), ["org:written", "org:changed", undefined]);
  });
}

test("a raise keeps the plan of its pattern, unless version 0.2 has stored it", () => {
  const limits = [{ algorithm: "fixed-window", limit: 1, window: "1m" }] as const;
  const { overrides } = compileWithoutNode("api", {
    limits,
    plans: { pro: limits },
    overrides: [{ key: "a*", plan: "pro" }],
  });

  const plans = [undefined, true].map((hidesWritten) => {
    overrides.setLayers("a", [{ override: { key: "a", limits }, change: {}, hidesWritten }], 0);
    return overrides.find("a", 0)?.options.plan;
  });

  assert.deepEqual(plans, ["pro", undefined]);
});

test("a raise below a block is found if the two spell their address differently", () => {
  const limits = [{ algorithm: "fixed-window", limit: 1, window: "1m" }] as const;
  const { overrides } = compileWithoutNode("api", { limits });
  const layers = [
    { override: { key: "10.0.0.1/32", blocked: true }, change: {} },
    { override: { key: "10.0.0.1", limits }, change: {} },
  ];

  overrides.setLayers("10.0.0.1", layers, 0);

  assert.deepEqual(overrides.findBelowBlocks("10.0.0.1", 0)?.options.limits, limits);
});

test("a plan with limits replaces a plan that version 0.2 has stored with limits", () => {
  const { overrides } = compileWithoutNode("api", { limits, plans: { pro: limits, team: limits } });
  const layers = [
    { override: { key: "a", plan: "team" }, change: {} },
    { override: { key: "a", limits }, change: {} },
    { override: { key: "a", plan: "pro", limits }, change: {} },
  ];

  overrides.setLayers("a", layers, 0);

  assert.equal(overrides.find("a", 0)?.options.plan, "team");
});

test("a raised pattern is combined only once with each pattern below it", () => {
  const { overrides } = compileWithoutNode("api", {
    limits,
    plans: { pro: limits },
    overrides: ["*:a", "*:b"].map((key) => ({ key, plan: "pro" })),
  });
  const raise = { override: { key: "org7:*", limits }, change: {} };
  overrides.setLayers("org7:*", [raise], 0);

  const [first, , again] = ["org7:a", "org7:b", "org7:a"].map((key) => overrides.find(key, 0));

  assert.equal(first?.options.plan, "pro");
  assert.equal(again, first);
});

const daily = (name: string) =>
  ({ algorithm: "fixed-window", name, limit: 20, window: "1d" }) as const;

for (const [name, short, long] of [
  ["a limit covers unlimited", { limits: [daily("x")] }, { unlimited: true }],
  ["only hides a limit", { limits: [daily("x")], only: true }, { limits: [daily("y")] }],
] as const) {
  test(`in a stack of temporary layers of version 0.2, ${name}`, () => {
    const { overrides } = compileWithoutNode("api", { limits: [daily("x"), daily("y")] });
    const layers = [
      { key: "a", ...short, until: "2098-01-01T00:00:00Z" },
      { key: "a", ...long, until: "2099-01-01T00:00:00Z" },
    ].map((override) => ({ override, change: {}, isOwnRank: true }));

    overrides.setLayers("a", layers, 0);

    assert.deepEqual(overrides.find("a", 0)?.options.limits, [daily("x")]);
  });
}
