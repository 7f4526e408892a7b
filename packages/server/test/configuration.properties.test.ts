// Loading a configuration never throws: it returns either problems with their positions, or a configuration that starts
// a limiter. Three properties check that, on ever worse input: valid policies, files that are nearly right, and random
// bytes. "Written" means plain data as a file has it, before the library's factories have made limits of it.

import assert from "node:assert/strict";
import { createLimiter, type Limit } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { asShared, type SharedTestStore } from "tidegate-test-support/stores";
import { test } from "vitest";
import { stringify } from "yaml";
import {
  FACTORIES,
  nearlyValidFile,
  validPolicies,
  type WrittenLimit,
} from "./config/arbitrary-files.ts";
import { accepted, load, problemsOf } from "./config/support.ts";

const encoder = new TextEncoder();

/** Returns the limits that the library's factories make of the written ones. */
function toLimits(written: readonly WrittenLimit[]): Limit[] {
  return written.flatMap(({ algorithm, ...rest }) => {
    return FACTORIES[algorithm](rest as never);
  });
}

interface WrittenPolicy {
  readonly limits: readonly WrittenLimit[];
  readonly overrides?: readonly object[] | undefined;
}

/** Returns the policy that loading should give: as written, but with real limits, also in its overrides. */
function toPolicy(written: WrittenPolicy): object {
  const loaded = { ...written, limits: toLimits(written.limits) };
  if (written.overrides === undefined) return loaded;

  const overrides = written.overrides.map((override) => {
    if (!("limits" in override)) return override;
    return { ...override, limits: toLimits(override.limits as WrittenLimit[]) };
  });
  return { ...loaded, overrides };
}

/** Removes functions, which calendars have and which are never equal. */
const withoutFunctions = (policiesMade: object): unknown =>
  JSON.parse(JSON.stringify(policiesMade));

test("valid files are read as written", async () => {
  await fc.assert(
    fc.property(validPolicies, fc.boolean(), async (written, isFlowStyle) => {
      const text = stringify(
        { policies: written },
        { collectionStyle: isFlowStyle ? "flow" : "block" },
      );
      const { policies: read } = accepted(await load(text));

      const expected = Object.fromEntries(
        Object.entries(written).map(([policyName, options]) => [policyName, toPolicy(options)]),
      );

      assert.deepEqual(withoutFunctions(read), withoutFunctions(expected));
      // This throws if the library rejects a policy.
      createLimiter({ policies: read });
    }),
    { numRuns: sized(60) },
  );
});

test("accepted policies create a limiter; rejected ones have a reason", {
  tags: "long",
}, async () => {
  let acceptances = 0;
  await fc.assert(
    fc.property(nearlyValidFile, async (written) => {
      const text = stringify(written, { aliasDuplicateObjects: false });
      const loaded = await load(text);
      if ("problems" in loaded) {
        assert.ok(loaded.problems.length > 0);
        for (const { message, position } of loaded.problems) {
          assert.ok(message.length > 0);
          assert.ok(position !== undefined, message);
          assert.ok(position.line > 0 && position.column > 0, message);
          assert.ok(position.line <= text.split("\n").length + 1, message);
        }
        return;
      }

      acceptances += 1;
      const { configuration } = loaded;
      const { coordination, store } = configuration;
      const limiter = createLimiter({
        policies: configuration.policies,
        ...(coordination === undefined ? {} : { coordination }),
        ...(store === "memory" ? {} : { store: wrapStore(sharedStore()) }),
      });
      await limiter.close();
    }),
    { numRuns: 300 },
  );
  assert.ok(acceptances >= 10, `only ${acceptances} were accepted`);
});

test("reading never throws, whatever the bytes", async () => {
  const yamlFragments = fc.constantFrom(
    ..."ab:{}[],&*!|>'\"%@`#-?<~ \t\n\r0",
    "policies",
    "limits",
    "\u0000",
    "\ufeff",
    "é",
  );
  const texts = fc
    .array(yamlFragments, { maxLength: 40 })
    .map((parts) => encoder.encode(parts.join("")));

  await fc.assert(
    fc.property(fc.oneof(texts, fc.uint8Array({ maxLength: 60 })), async (bytes) => {
      assert.ok((await problemsOf(bytes)).length > 0);
    }),
    { numRuns: sized(2_000) },
  );
});

/** Returns a store that passes for a shared one, and must never be called. */
function sharedStore(): SharedTestStore {
  const unused = () => {
    throw new Error("never asked");
  };
  return asShared({
    check: unused,
    peek: unused,
    run: unused,
    split: unused,
    ping: unused,
    attach() {},
    detach() {},
  });
}
