// The rules for the direction between packages report the forbidden, and accept the allowed.

import assert from "node:assert/strict";
import { test } from "node:test";
import { dependencyProblems, directionProblems } from "./import-rules.ts";

for (const kind of ["dependencies", "devDependencies", "peerDependencies"]) {
  test(`${kind} point down`, () => {
    const needs = { [kind]: { tidegate: "1", "tidegate-envoy-quota": "1" } };
    assert.equal(dependencyProblems({ name: "tidegate-control", ...needs }).length, 1);
    assert.equal(dependencyProblems({ name: "tidegate-dashboard-agent", ...needs }).length, 1);
    assert.deepEqual(dependencyProblems({ name: "tidegate-server", ...needs }), []);
  });
}

test("a relative import stays in its package", () => {
  const problemsOf = (target: string) =>
    directionProblems("packages/control/src/a.ts", `import { b } from "${target}";`);
  assert.equal(problemsOf("../../envoy-quota/src/index.ts").length, 1);
  assert.deepEqual(problemsOf("./base/index.ts"), []);
});
