// The door of the Redis protocol (RESP).

import type { PolicyOptions } from "tidegate";
import { hasTrait, optionError } from "tidegate/validation";
import type { Door } from "../door.ts";

export const THROTTLE_POLICY = "a policy without gossip and without a concurrency limit";

/** Whether CL.THROTTLE can replace the limits of a policy. */
export function suitsThrottle(
  { limits }: PolicyOptions,
  coordination: string | undefined,
): boolean {
  return coordination !== "gossip" && !hasTrait(limits, "holdsPermits");
}

export const respDoor: Door = {
  validatePolicy({ name, options, coordination }, _, { throttlePolicy }) {
    if (name !== throttlePolicy) return;
    if (options === undefined)
      throw optionError("resp.throttlePolicy", "kept in the policies until a restart", name);
    if (!suitsThrottle(options, coordination))
      throw optionError("resp.throttlePolicy", THROTTLE_POLICY, name);
  },
  async open(context, { host, respPort: port, throttlePolicy }) {
    if (port === undefined) return undefined;
    const { startRespServer } = await import("./resp-server.ts");
    const settings = { name: "the Redis protocol", setting: "resp.port", host, port };
    return startRespServer(context, settings, throttlePolicy);
  },
};
