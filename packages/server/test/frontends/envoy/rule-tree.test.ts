// A rule of Envoy matches an entry of a descriptor by its key and value. In the value of a rule, "*" stands for any
// text.

import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { createRuleTree, findRule } from "../../../src/frontends/envoy/rule-tree.ts";

test("a pattern matches the same values as a regular expression", async () => {
  const text = (letters: string) => fc.string({ unit: fc.constantFrom(...letters), maxLength: 5 });
  const property = fc.property(text("ab*"), text("ab"), (pattern, value) => {
    const found = findRule(createRuleTree([{ key: "k", value: pattern }]), [{ key: "k", value }]);
    const expression = new RegExp(`^${pattern.replaceAll("*", ".*")}$`);
    return (found !== undefined) === expression.test(value);
  });

  await fc.assert(property, { numRuns: sized(3_000) });
});
