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
  for (const name of listScenarios()) {
    assert.ok(isValid(shipped(name)), `${name}: ${JSON.stringify(isValid.errors)}`);
  }
});

for (const { change, fits } of [
  { change: { traffic: [{ log: "a.log", fields: { key: "user" }, from: 0 }] }, fits: true },
  { change: { faults: [{ fault: "reload", at: 0 }] }, fits: true },
  { change: { sed: 1 }, fits: false },
  { change: { duration: 10 }, fits: false },
  { change: { traffic: [{ rate: 1, keys: { count: 0 } }] }, fits: false },
  { change: { faults: [{ fault: "reload", at: "1s", for: "1s" }] }, fits: false },
] as const) {
  test(`${JSON.stringify(change)} ${fits ? "fits" : "does not fit"}`, () => {
    assert.equal(isValid({ ...shipped("attacker"), ...change }), fits);
  });
}
