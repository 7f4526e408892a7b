// Changes made at run time, up to and beyond the limits of real heaps.

import assert from "node:assert/strict";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { configure, hour, keyOf, SLOW, serve } from "./support.ts";

const KINDS = [
  {
    name: "plans",
    stated: 53_000,
    create: (index: number) => ({ key: keyOf(index), plan: "pro" }),
  },
  {
    name: "limits",
    stated: 20_000,
    create: (index: number) => ({ key: keyOf(index), limits: [hour(100 + index)] }),
  },
];

const withData = () => configure({}, { data: { directory: temporaryFolder("sizes") } });

test.for(KINDS)(
  "a service that is full of $name can change their policy, and starts again",
  SLOW,
  async ({ stated, create }, t) => {
    const yaml = withData();
    const service = await serve(t, 128, yaml);
    const { accepted, detail } = await service.fill(200_000, create);
    assert.match(detail, /no memory for more changes/);
    assert.ok(accepted >= 0.9 * stated, `${accepted} were accepted`);

    // The policy is built anew, beside the old one.
    const definition = { limits: [hour(11)], plans: { pro: [hour(100)] } };
    assert.equal((await service.admin("PUT", "api", { definition })).detail, undefined);
    await service.drain();

    const restarted = await serve(t, 128, yaml);
    assert.deepEqual(
      [await restarted.limitOf(keyOf(0)), await restarted.limitOf(keyOf(accepted))],
      [100, 11],
    );
  },
);

test(
  "50,000 overrides with their own limits fit into 256 MiB, and a smaller heap opens them or names the cause",
  SLOW,
  async (t) => {
    const yaml = withData();
    const service = await serve(t, 256, yaml);
    assert.deepEqual(await service.fill(50_000, KINDS[1]!.create), {
      accepted: 50_000,
      detail: "",
    });
    await service.drain();

    await assert.rejects(
      serve(t, 128, yaml),
      /is intact, but its changes need more memory .*size=\d+/,
    );

    // This heap is just above the bound for a start.
    const restarted = await serve(t, 142, yaml);
    assert.deepEqual(
      [await restarted.limitOf(keyOf(0)), await restarted.limitOf(keyOf(49_999))],
      [100, 50_099],
    );
  },
);
