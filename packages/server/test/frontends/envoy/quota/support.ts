// A gRPC client that plays an Envoy with the quota protocol, and the configuration of a service for it. By default,
// each user has a limit of 100 at 100/s, which the Envoys that report the user share.

import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { Client, credentials, Metadata } from "@grpc/grpc-js";
import { eventually } from "tidegate-test-support/eventually";
import type { TestContext } from "vitest";
import type { Configuration } from "../../../../src/configuration.ts";
import type { Service } from "../../../../src/service.ts";
import { accepted, load } from "../../../config/support.ts";
import { protobuf } from "../../../service-support.ts";

const PROTO = new URL("../../../../proto/envoy/service/quota/v3/rlqs.proto", import.meta.url);
export const STREAM_PATH =
  "/envoy.service.rate_limit_quota.v3.RateLimitQuotaService/StreamRateLimitQuotas";
export const FREE_PORTS = { ports: { http: 0, grpc: 0, admin: 0 } };
const root = protobuf.loadSync(fileURLToPath(PROTO));
const Reports = root.lookupType("RateLimitQuotaUsageReports");
const Actions = root.lookupType("RateLimitQuotaResponse");

/** Returns the YAML of a token bucket that holds one second of its rate. */
export const bucketYaml = (rate: number) =>
  `limits: [{ algorithm: token-bucket, capacity: ${rate}, refill: ${rate}/s }]`;

/** Returns a file with these fields in the policy "api", and one quota rule in its second line. */
export const fileOf = (
  policy = bucketYaml(100),
  rule = "domain: edge, bucket: { name: api }, policy: api, key: user",
) =>
  `policies: { api: { ${policy} }, other: { ${bucketYaml(1)} } }\nenvoy: { quotas: [{ ${rule} }] }`;

/** Returns the configuration of fileOf(policy), on free ports and with further settings. */
export async function configure({
  policy,
  ...settings
}: Partial<Configuration> & { policy?: string } = {}): Promise<Configuration> {
  return { ...accepted(await load(fileOf(policy))), ...FREE_PORTS, ...settings };
}

/** Describes each action of a response by its user: as "CAPACITY, RATE/s", a blanket rule, or "abandon". */
function readActions(bytes: Uint8Array): [user: string, action: string][] {
  const { bucketAction } = Actions.toObject(Actions.decode(bytes), {
    enums: String,
    longs: Number,
  });
  const actions: [string, string][] = [];
  for (const { bucketId, quotaAssignmentAction } of bucketAction) {
    const { blanketRule = "abandon", tokenBucket } = quotaAssignmentAction?.rateLimitStrategy ?? {};
    let action = blanketRule;
    if (tokenBucket) {
      const { maxTokens, tokensPerFill, fillInterval } = tokenBucket;
      action = `${maxTokens}, ${tokensPerFill.value / fillInterval.seconds}/s`;
    }
    actions.push([bucketId.bucket.user, action]);
  }
  return actions;
}

/** Opens a stream, as an Envoy does. `actions` has the latest action for each user. */
export function connect(context: TestContext, service: Service, token = "") {
  // Give each client its own connection.
  const options = { "grpc.use_local_subchannel_pool": 1 };
  const client = new Client(
    `127.0.0.1:${service.addresses.grpc.port}`,
    credentials.createInsecure(),
    options,
  );
  const metadata = Metadata.fromHttp2Headers({ authorization: `Bearer ${token}` });
  const stream = client.makeBidiStreamRequest(
    STREAM_PATH,
    (bytes: Uint8Array) => Buffer.from(bytes),
    (bytes) => bytes,
    metadata,
  );

  const actions = new Map<string, string>();
  stream.on("data", (bytes) => {
    for (const [user, action] of readActions(bytes)) actions.set(user, action);
  });
  context.onTestFinished(() => client.close());

  const send = (bucketQuotaUsages: readonly object[]) => {
    stream.write(Reports.encode({ domain: "edge", bucketQuotaUsages }).finish());
  };
  /** Sends one message with the usage of these buckets. */
  const reportAll = (buckets: readonly object[], { allowed = 1, denied = 0 } = {}) =>
    send(
      buckets.map((bucket) => ({
        bucketId: { bucket },
        numRequestsAllowed: allowed,
        numRequestsDenied: denied,
      })),
    );
  const report = (bucket: object, usage?: { allowed?: number; denied?: number }) =>
    reportAll([bucket], usage);

  return {
    stream,
    report,
    reportAll,
    actions,
    /** Resolves to the gRPC status with which the stream fails. */
    ended: new Promise((resolve) =>
      stream.on("error", ({ code }: Error & { code: number }) => resolve(code)),
    ),
    /** Reports a user until the action is the expected one. */
    reportUntil: (user: string, expected: string, name = "api") =>
      reportOnAllUntil([{ report, actions }], user, expected, name),
  };
}

/** Reports a user on all Envoys until all have the action. If one fell silent, its share would go to the others. */
export function reportOnAllUntil(
  envoys: readonly { report(bucket: object): void; actions: Map<string, string> }[],
  user: string,
  expected: string,
  name = "api",
): Promise<void> {
  return eventually(() => {
    for (const { report } of envoys) report({ user, name });
    for (const { actions } of envoys) assert.equal(actions.get(user), expected);
  });
}
