// Checks the option `envoys` of a configuration.

import type { Policy } from "tidegate";
import type { OptionReader } from "tidegate/validation";
import type { ConfigurationOptions } from "./scenario.ts";
import type { CheckedTraffic } from "./validate-traffic.ts";

export interface CheckedEnvoys {
  /** Weight of each Envoy in the traffic. */
  readonly weights: readonly number[];
  readonly stopsUs: number | undefined;
}

export function validateEnvoys(
  reader: OptionReader,
  path: string,
  { envoys, limits, ...others }: ConfigurationOptions,
  { policy, traffic }: { readonly policy: Policy; readonly traffic: readonly CheckedTraffic[] },
): CheckedEnvoys | undefined {
  const field = `${path}.envoys`;
  if (envoys === undefined || !reader.isObject(field, envoys, ["count", "distribution", "stops"]))
    return undefined;
  for (const name of Object.keys(others))
    reader.report(`${path}.${name}`, "must be left out with envoys");
  if (
    limits.length > 1 ||
    policy.limits.some(({ algorithm, soft }) => soft || algorithm !== "token-bucket")
  ) {
    reader.report(`${path}.limits`, "must be one token bucket with envoys, and not soft");
  }
  if (traffic.some(({ cost, replay }) => cost !== 1 || replay?.costs.some((one) => one !== 1))) {
    reader.report(field, "needs traffic with a cost of 1: Envoy's quota filter counts requests");
  }
  const count = reader.number(`${field}.count`, envoys.count, undefined, {
    least: 1,
    most: 200,
    whole: true,
  });
  const distribution = reader.word(`${field}.distribution`, envoys.distribution, "even", [
    "even",
    "zipf",
  ]);
  const { stops } = envoys;
  if (stops !== undefined && envoys.count === 1)
    reader.report(`${field}.stops`, "needs a count of at least 2");
  return {
    weights: Array.from({ length: count }, (_, index) =>
      distribution === "zipf" ? 1 / (index + 1) : 1,
    ),
    stopsUs: stops === undefined ? undefined : reader.durationUs(`${field}.stops`, stops),
  };
}
