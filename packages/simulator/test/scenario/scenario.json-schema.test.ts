// scenario.schema.json, which editors use, accepts the shipped scenarios and rejects wrong keys and values.

import assert from "node:assert/strict";
import { Ajv } from "ajv";
import { listScenarios, loadShippedScenario } from "tidegate-simulator";
import schema from "tidegate-simulator/scenario.schema.json" with { type: "json" };
import { test } from "vitest";
import { parse } from "yaml";

const isValid = new Ajv({ allowUnionTypes: true }).compile(schema);
const shipped = (name: string) => parse(Buffer.from(loadShippedScenario(name)).toString());

test("the shipped scenarios fit the JSON Schema", () => {
  for (const name of listScenarios())
    assert.ok(isValid(shipped(name)), `${name}: ${JSON.stringify(isValid.errors)}`);
});

for (const [change, fits] of [
  [{ traffic: [{ log: "a.log", fields: { key: "user" }, from: 0 }] }, true],
  [{ faults: [{ fault: "reload", at: 0 }] }, true],
  [{ sed: 1 }, false],
  [{ duration: 10 }, false],
  [{ traffic: [{ rate: 1, keys: { count: 0 } }] }, false],
  [{ faults: [{ fault: "reload", at: "1s", for: "1s" }] }, false],
] as const) {
  test(`${JSON.stringify(change)} ${fits ? "fits" : "does not fit"}`, () => {
    assert.equal(isValid({ ...shipped("attacker"), ...change }), fits);
  });
}
