// The frontend of the Redis protocol (RESP).

import { show } from "tidegate/internal/options";
import { optional, section } from "tidegate-schema";
import { port } from "../../net/listen-settings.ts";
import { policyReference, requirePolicy } from "../../node/policy-settings.ts";
import type { Frontend } from "../frontend.ts";

const entries = {
  port: optional(port, {
    description: "the port of the [Redis protocol](redis-protocol.md), usually `8084`",
    otherwise: "off",
  }),
  throttlePolicy: optional(policyReference, {
    description:
      "the policy that [`CL.THROTTLE`](redis-protocol.md#replace-redis-cell) counts under",
    otherwise: "off",
  }),
};

const schema = { resp: optional(section(entries, "{ port: 8084 }"), { default: {} }) };
const THROTTLE_PATH = ["resp", "throttlePolicy"];

export const respFrontend: Frontend<typeof schema> = {
  schema,

  check(settings, loading) {
    const policy = requirePolicy(settings, THROTTLE_PATH, settings.resp.throttlePolicy, loading);
    if (policy && !loading.isSet("resp.port"))
      loading.report(THROTTLE_PATH, { wrong: "needs resp.port, such as 8084" });
  },

  validatePolicy({ name, options, coordination }, _, { resp }) {
    if (name !== resp.throttlePolicy) return [];
    const reject = (expected: string) => [{ path: THROTTLE_PATH, expected, got: show(name) }];
    if (!options) return reject("an existing policy (removing it needs a restart)");
    // CL.THROTTLE replaces the limits of the policy.
    if (coordination === "gossip") return reject("a policy without gossip");
    return [];
  },

  describe({ resp: { port, throttlePolicy } }, address = `port ${port}`) {
    if (port === undefined) return {};
    const throttle = throttlePolicy === undefined ? "is off" : `counts under ${throttlePolicy}`;
    return { RESP: [`${address} (for Redis clients; CL.THROTTLE ${throttle})`] };
  },

  async open(context, { host, reusePort, resp: { port, throttlePolicy } }) {
    if (port === undefined) return undefined;
    const { startRespServer } = await import("./resp-server.ts");
    const settings = { name: "the Redis protocol", setting: "resp.port", host, port, reusePort };
    return startRespServer(context, settings, throttlePolicy);
  },
};
