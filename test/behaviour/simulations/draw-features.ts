// Adds the features of a request to a scenario: units, plans, overrides, permits and settlements.
//
// A limit on tokens gives each request such a cost. If the scenario has a backend, requests take time, so they can hold
// permits and be settled for what they used. Recorded seeds depend on the order of all draws.

import { concurrency, type Limit, tokenBucket } from "tidegate";
import { readLimitId } from "tidegate/internal/options";
import { type ConfigurationOptions, type Scenario, validateScenario } from "tidegate-simulator";
import { chance, type SeededRandom } from "tidegate-test-support/seeded-random";

/** Returns the scenario with random features. Leaves out the configurations whose coordination rejects a feature. */
export function withFeatures(scenario: Scenario, random: SeededRandom): Scenario {
  const hasBackend = chance(random) < 0.7;
  /** Returns a list with the value, or an empty one. The value's own draws happen in either case. */
  const maybe = <Value>(probability: number, value: Value) =>
    chance(random) < probability ? [value] : [];
  const drawBucket = () => ({
    capacity: random.between(10, 900),
    refill: `${random.between(10, 900)}/s`,
  });

  const addedLimits: Limit[] = [
    ...maybe(0.5, tokenBucket({ ...drawBucket(), unit: "tokens" })),
    ...maybe(
      hasBackend ? 0.4 : 0,
      concurrency({ limit: random.between(1, 20), ttl: random.pick(["50ms", "2s"]) }),
    ),
  ];
  const pro = [tokenBucket(drawBucket())];
  const overridingLimit = tokenBucket(drawBucket());

  const hasTokens = addedLimits.some(({ unit }) => unit === "tokens");
  const toCost = (tokens: number) => (hasTokens ? { tokens } : 1);
  const traffic = scenario.traffic.map((stream) => ({
    ...stream,
    cost: toCost(random.between(1, 20)),
    ...(hasBackend && { used: toCost(random.between(0, 30)) }),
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
    const configuration: ConfigurationOptions = {
      ...given,
      limits: [...given.limits, ...addedLimits],
      plans: { pro },
      overrides: overriddenKeys.map((key) => ({
        key,
        // With the name of the first limit, the override replaces it.
        limits: [{ ...overridingLimit, name: readLimitId(given.limits[0]!) }],
      })),
    };
    const isValid =
      "checked" in validateScenario({ ...extended, configurations: { configuration } });
    return isValid ? [[name, configuration]] : [];
  });
  return { ...extended, configurations: Object.fromEntries(configurations) };
}
