// Adds the features of a request to a scenario: units, plans, overrides, permits and settlements.

import { concurrency, type Limit, tokenBucket } from "tidegate";
import { readLimitId } from "tidegate/internal/options";
import { type ConfigurationOptions, type Scenario, validateScenario } from "tidegate-simulator";
import { chance, type SeededRandom } from "tidegate-test-support/seeded-random";

/** Leaves out the configurations whose coordination rejects a feature. */
export function withFeatures(scenario: Scenario, random: SeededRandom): Scenario {
  const hasBackend = chance(random) < 0.7;
  /** Returns a list with the value, or an empty one. The value's own draws happen in either case. */
  const maybe = <Value>(share: number, value: Value) => (chance(random) < share ? [value] : []);
  const bucket = () => ({
    capacity: random.between(10, 900),
    refill: `${random.between(10, 900)}/s`,
  });

  const added: Limit[] = [
    ...maybe(0.5, tokenBucket({ ...bucket(), unit: "tokens" })),
    ...maybe(
      hasBackend ? 0.4 : 0,
      concurrency({ limit: random.between(1, 20), ttl: random.pick(["50ms", "2s"]) }),
    ),
  ];
  const pro = [tokenBucket(bucket())];
  const raised = tokenBucket(bucket());

  const traffic = scenario.traffic.map((stream) => ({
    ...stream,
    cost: { tokens: random.between(1, 20) },
    ...(hasBackend && { used: { tokens: random.between(0, 30) } }),
    ...(chance(random) < 0.3 && { plan: "pro" }),
  }));
  const overriddenKeys = maybe(0.5, "user:2");
  const backend = { latency: random.pick([5, 100]) };
  const extended = {
    ...scenario,
    name: `${scenario.name}, with features`,
    traffic,
    ...(hasBackend && { backend }),
  };

  const configurations = Object.entries(scenario.configurations).flatMap(([name, given]) => {
    const one: ConfigurationOptions = {
      ...given,
      limits: [...given.limits, ...added],
      plans: { pro },
      overrides: overriddenKeys.map((key) => ({
        key,
        limits: [{ ...raised, name: readLimitId(given.limits[0]!) }],
      })),
    };
    const isValid = "checked" in validateScenario({ ...extended, configurations: { one } });
    return isValid ? [[name, one]] : [];
  });
  return { ...extended, configurations: Object.fromEntries(configurations) };
}
