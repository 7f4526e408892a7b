import assert from "node:assert/strict";
import { test, vi } from "vitest";
import { createLimiter, fixedWindow, manualClock } from "../../../src/index.ts";
import {
  CompiledEffects,
  type CompiledSlot,
  compiledEffects,
} from "../../../src/policy/overrides/compiled-effects.ts";

test("no more effects than the capacity stay compiled", () => {
  const cache = new CompiledEffects(10);
  const effects = Array.from({ length: 100 }, () => ({ compiled: {} }) as CompiledSlot);
  for (const effect of effects) cache.add(effect);
  assert.equal(effects.filter(({ compiled }) => compiled).length, 10);
});

test("an override that is compiled again keeps its limit, its count and its plan", async () => {
  const small = new CompiledEffects(1);
  const { add } = CompiledEffects.prototype;
  const added = vi
    .spyOn(compiledEffects!, "add")
    .mockImplementation((effect) => add.call(small, effect));

  const hour = (limit: number) => fixedWindow({ name: "hour", limit, window: "1h" });
  const limiter = createLimiter({
    clock: manualClock(0),
    policies: { api: { limits: [hour(1)], plans: { pro: [hour(50)] } } },
  });
  // The first override of a policy always stays compiled.
  limiter.setOverride("api", "first", { limits: [hour(7)] });
  const limits = [hour(2)];
  limiter.setOverride("api", "a", { limits });
  limiter.setOverride("api", "b", { limits: [hour(3)] });
  // The caller's list is not the source of the next compilation.
  limits[0] = hour(100);

  added.mockClear();
  const allowed = { a: 0, b: 0 };
  for (const plan of [undefined, "pro", undefined, "pro"] as const) {
    for (const key of ["a", "b"] as const) {
      if ((await limiter.check({ policy: "api", key, plan })).allowed) allowed[key] += 1;
    }
  }
  assert.deepEqual(allowed, { a: 2, b: 3 });
  assert.ok(added.mock.calls.length >= 4);
});

test("keys that take turns mostly stay compiled if they are slightly too many", () => {
  const cache = new CompiledEffects(1_000);
  const slots = Array.from({ length: 1_050 }, (): CompiledSlot => ({ compiled: undefined }));
  let compilations = 0;
  for (let round = 0; round < 20; round += 1) {
    for (const slot of slots) {
      if (slot.compiled !== undefined) continue;
      Object.assign(slot, { compiled: {} });
      cache.add(slot);
      compilations += 1;
    }
  }
  assert.ok(compilations < 4_000, `${compilations} of 21,000 requests have compiled`);
});
