// The names of the series that `tidegate ratelimit` exports for its rules.

import assert from "node:assert/strict";
import { test } from "vitest";
import { buildName } from "../../../src/cli/ratelimit/series-name.ts";

test("a detailed name has the value of a user, but only the hash of a credential", () => {
  const entries = [
    { key: "user", value: "ann" },
    { key: "api_key", value: "hunter2" },
  ];

  assert.match(
    buildName("edge", entries, [], "detailed"),
    /^edge\.user_ann\.api_key_secret_[\w-]{22}$/,
  );
});
