// The type check is half of these tests: it fails if a line after @ts-expect-error compiles.

import assert from "node:assert/strict";
import { test } from "node:test";
import { createLimiter, fixedWindow, type Limiter } from "../src/index.ts";

const api = { limits: [fixedWindow({ limit: 10, window: "1h" })] };
const unknown = { code: "UNKNOWN_POLICY" };
const key = "ada";

test("a misspelt policy name does not compile", async () => {
  const limiter = createLimiter({ policies: { api, login: api } });
  const right = { policy: "api", key } as const;
  const wrong = { policy: "apo", key } as const;
  await limiter.check([right, { policy: "login", key }]);
  // @ts-expect-error
  await assert.rejects(limiter.check({ policy: "apo", key }), unknown);
  // @ts-expect-error
  await assert.rejects(limiter.check([right, wrong]), unknown);
  // @ts-expect-error
  await assert.rejects(limiter.reserve(wrong), unknown);
  // @ts-expect-error
  assert.throws(() => limiter.describe("apo"), unknown);
  // @ts-expect-error
  assert.throws(() => createLimiter({ policies: { api }, defaultPolicy: "apo" }), /apo/);
});

test("a name of the type string compiles, and is checked at run time", async () => {
  const request = { policy: "apo", key };
  await assert.rejects(createLimiter({ policies: { api } }).check(request), unknown);
});

test("a plain Limiter accepts any name", async () => {
  const typed = createLimiter({ policies: { api } });
  const limiter: Limiter = typed;
  limiter.setPolicy("later", api);
  assert.equal((await limiter.check({ policy: "later", key })).remaining, 9);
});
