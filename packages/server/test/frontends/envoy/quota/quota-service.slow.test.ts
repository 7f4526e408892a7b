// With the quota protocol, Envoy does not ask for each request. It keeps a gRPC stream open and reports its usage by
// "bucket", a set of entries such as { name, user }. The service answers with an action: the token bucket that this
// Envoy may use, a blanket rule, or "abandon". A gRPC client plays Envoy here. By default, each user has a limit of 100
// at 100/s, written "100, 100/s", which the Envoys that report the user share.

import assert from "node:assert/strict";
import { status } from "@grpc/grpc-js";
import { eventually } from "tidegate-test-support/eventually";
import { test } from "vitest";
import { hashToken } from "../../../../src/access/token.ts";
import { loadDescriptors } from "../../../../src/frontends/grpc/descriptors.ts";
import { startTestService } from "../../../service-support.ts";
import { bucketYaml, configure, connect, STREAM_PATH } from "./support.ts";

test("assignments follow overrides, a reload and shadow mode", async (context) => {
  const overrides = `[{ key: a*, blocked: true }, { key: bob, unlimited: true }, { key: zoë, ${bucketYaml(1e6)} }]`;
  const { service } = await startTestService(
    context,
    await configure({ policy: `${bucketYaml(100)}, overrides: ${overrides}` }),
  );
  const envoy = connect(context, service);

  await envoy.reportUntil("ann", "DENY_ALL");
  await envoy.reportUntil("bob", "ALLOW_ALL");
  await envoy.reportUntil("zoë", "1000000, 1000000/s");
  await envoy.reportUntil("long".repeat(10_000), "100, 100/s");

  await service.reload({ configuration: await configure({ policy: bucketYaml(7) }) });
  await envoy.reportUntil("ann", "7, 7/s");

  await service.reload({
    configuration: await configure({ policy: `${bucketYaml(7)}, shadow: true` }),
  });
  await envoy.reportUntil("ann", "ALLOW_ALL");
});

test("a key that is blocked over HTTP is denied in Envoy, until it is reset", async (context) => {
  const access = {
    callers: { envoy: { permissions: ["check"], tokenHash: [hashToken("secret")] } },
    anonymous: { permissions: ["block", "reset"] },
  } as const;
  const { service, http } = await startTestService(context, await configure({ access }));
  const envoy = connect(context, service, "secret");
  await envoy.reportUntil("ann", "100, 100/s");

  const ann = { policy: "api", key: "ann" };
  assert.equal((await http("POST", "/v1/block", { ...ann, duration: "1h" })).status, 200);
  await envoy.reportUntil("ann", "DENY_ALL");
  await envoy.reportUntil("bob", "100, 100/s");

  await http("POST", "/v1/reset", ann);
  await envoy.reportUntil("ann", "100, 100/s");
});

test("each bucket of a large report gets its answer", async (context) => {
  const { service } = await startTestService(context, await configure());
  const envoy = connect(context, service);
  const buckets = Array.from({ length: 1_050 }, (_, user) => ({ name: "api", user: `${user}` }));

  envoy.reportAll(buckets);

  await eventually(() =>
    assert.deepEqual([...envoy.actions.values()], Array(buckets.length).fill("100, 100/s")),
  );
});

test("a bucket without a rule or an id is logged once, and does not end the stream", async (context) => {
  const { service, log } = await startTestService(context, await configure());
  const envoy = connect(context, service);

  envoy.report({});
  await envoy.reportUntil("ann", "ALLOW_ALL", "other");

  // After a report without requests, Envoy is told to forget the bucket.
  envoy.report({ user: "ann", name: "other" }, { allowed: 0 });
  await eventually(() => {
    assert.equal(envoy.actions.get("ann"), "abandon");
    assert.deepEqual(
      log.lines.map(({ message }) => message).filter((line) => line.includes("bucket")),
      [
        "a quota bucket gets no limit, because its id is empty or not UTF-8",
        'a bucket of domain "edge" with the entries "name, user" is not limited: no rule of envoy.quotas matches',
      ],
    );
  });
});

test("a stream needs the permission check for its policies, and ends if its token is revoked", async (context) => {
  const caller = (name: string) => ({
    permissions: ["check" as const],
    policies: [name],
    tokenHash: [hashToken(name)],
  });
  const access = { callers: { api: caller("api"), other: caller("other") } };
  const { service } = await startTestService(context, await configure({ access }));

  assert.equal(await connect(context, service, "wrong").ended, status.UNAUTHENTICATED);
  const [envoy, other] = [connect(context, service, "api"), connect(context, service, "other")];

  other.report({ name: "api", user: "ann" });
  assert.equal(await other.ended, status.PERMISSION_DENIED);
  await envoy.reportUntil("ann", "100, 100/s");

  await service.reload({ configuration: await configure({ access: { callers: {} } }) });
  envoy.report({ name: "api", user: "ann" });
  assert.equal(await envoy.ended, status.UNAUTHENTICATED);
});

test("an invalid message ends its stream, and a drain ends all", async (context) => {
  const { service } = await startTestService(context, await configure());
  const [envoy, broken] = [connect(context, service), connect(context, service)];

  // This announces a field of five bytes, and then ends.
  broken.stream.write(Buffer.from([0x12, 0x05]));
  assert.equal(await broken.ended, status.INVALID_ARGUMENT);
  await envoy.reportUntil("ann", "100, 100/s");

  await service.drain();
  assert.equal(await envoy.ended, status.UNAVAILABLE);
});

test("reflection describes the service", () => {
  const { symbols } = loadDescriptors(["envoy/service/quota/v3/rlqs.proto"]);
  const method = STREAM_PATH.slice(1).replace("/", ".");

  assert.ok(symbols.has(method));
});
