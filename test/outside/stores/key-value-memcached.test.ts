// The behaviour that only the adapter for Memcached has: its CAS values and its expiry.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { beforeAll, describe, test } from "vitest";
import { Node } from "../../behaviour/store-faults/scene.ts";
import { createProject, type Project } from "./key-value-project.ts";
import { START_SERVER } from "./key-value-servers.ts";

describe("the adapter for Memcached", { tags: "release" }, () => {
  let project: Project;
  beforeAll(async () => {
    project = await createProject();
  });

  test("an entry from before a restart does not overwrite a new one with the same CAS value", async (context) => {
    const server = await START_SERVER.memcached(project.require, context);
    const [ann, bob] = [1, 2].map(() => project.openAdapter("memcached", { url: server.url }));
    const write = { expected: undefined, ttlSeconds: 60 };
    const before = await ann!.compareAndSet("k", { ...write, value: "before" });

    await server.crash();
    await server.start();
    await bob!.compareAndSet("k", { ...write, value: "after" });

    assert.equal(
      await ann!.compareAndSet("k", { ...write, expected: before as never, value: "stale" }),
      false,
    );
    assert.equal((await bob!.get("k"))?.value, "after");
  });

  test("it deletes an expired key, and keeps the others", async (context) => {
    const adapter = project.openAdapter("memcached", {
      url: (await START_SERVER.memcached(project.require, context)).url,
    });
    await adapter.compareAndSet("kept", { expected: undefined, value: "1", ttlSeconds: 3_600 });
    await adapter.compareAndSet("expiring", { expected: undefined, value: "1", ttlSeconds: 1 });

    await eventually(async () => assert.equal(await adapter.get("expiring"), undefined));
    assert.ok(await adapter.get("kept"));
  });

  test("a server without CAS values is reported", async (context) => {
    const { url } = await START_SERVER.memcached(project.require, context, ["--disable-cas"]);
    const node = new Node(project.createStore("memcached", { url }), {});
    context.onTestFinished(() => node.limiter.close());

    assert.match(await node.warns("TIDEGATE_STORE_UNAVAILABLE"), /option -C/);
  });
});
