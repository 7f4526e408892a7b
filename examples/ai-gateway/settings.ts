// The upstreams and callers of the gateway. The file holds no secret: only hashes, and names of variables.

import { createHash } from "node:crypto";
import * as v from "valibot";

export const CHAT_MAXIMUMS = ["max_completion_tokens", "max_tokens"] as const;

const name = v.pipe(v.string(), v.nonEmpty());
const tokens = v.pipe(v.number(), v.integer(), v.minValue(1));
const dollars = v.pipe(v.number(), v.minValue(0), v.maxValue(1_000_000));

/** Dollars for a million tokens. */
const price = v.strictObject({
  input: dollars,
  output: dollars,
  cacheRead: v.exactOptional(dollars),
  cacheWrite: v.exactOptional(dollars),
  cacheWriteLong: v.exactOptional(dollars),
});

const upstream = v.strictObject({
  name,
  url: v.pipe(
    v.string(),
    v.url(),
    v.regex(
      /^https?:\/\/[^/@]+\/.*[^/]$/,
      "Write it like https://host/v1, without a slash at the end",
    ),
  ),
  keyVariable: v.optional(
    v.pipe(
      name,
      v.check(
        (variable) => /^\S+$/.test(process.env[variable] ?? ""),
        ({ input }) => `Set the variable ${input} to the key, without spaces`,
      ),
    ),
  ),
  /** Ollama ignores the first name. OpenAI rejects both together, and its reasoning models reject the second. */
  maximumFields: v.optional(
    v.pipe(v.array(v.picklist(CHAT_MAXIMUMS)), v.nonEmpty()),
    CHAT_MAXIMUMS,
  ),
  models: v.record(name, price),
});

const caller = v.strictObject({
  user: name,
  org: name,
  keySha256: v.pipe(
    v.string(),
    v.regex(/^[\da-f]{64}$/, "Write the key's SHA-256, as sha256sum prints it"),
  ),
});

const isUnique = (names: string[]) => new Set(names).size === names.length;

const schema = v.strictObject({
  defaultOutputTokens: v.optional(tokens, 4_096),
  /** Keep it below a user's budget, so that no answer costs much more than was reserved. */
  maxOutputTokens: v.optional(tokens, 16_000),
  upstreams: v.pipe(
    v.array(upstream),
    v.nonEmpty("List an upstream"),
    v.check((all) => isUnique(all.map((one) => one.name)), "Give each its own name"),
    v.check(
      (all) => isUnique(all.flatMap((one) => Object.keys(one.models))),
      "List each model once",
    ),
  ),
  callers: v.pipe(
    v.array(caller, "List a caller"),
    v.nonEmpty("List a caller"),
    v.check((all) => isUnique(all.map((one) => one.keySha256)), "Give each its own key"),
  ),
});

export type GatewaySettings = v.InferOutput<typeof schema>;
export type Upstream = v.InferOutput<typeof upstream>;
export type GatewayCaller = v.InferOutput<typeof caller>;

/** @throws Error with a line for each wrong setting. */
export function readSettings(data: unknown): GatewaySettings {
  const { success, output, issues } = v.safeParse(schema, data);
  if (success) return output;
  const lines = issues.map((issue) => {
    const message = issue.expected === "never" ? "There is no such setting" : issue.message;
    return `${v.getDotPath(issue) ?? "the file"}: ${message}`;
  });
  throw new Error(lines.join("\n"));
}

/** Keys are long and random, so a fast hash is enough. */
export function hashOf(key: string): string {
  return createHash("sha256").update(key).digest("hex");
}

export const STAND_IN_PRICES = {
  small: { input: 1, cacheRead: 0.1, output: 5 },
  large: { input: 5, cacheRead: 0.5, output: 25 },
};

/** For the stand-in model at `origin`. The keys are key-of-ada and key-of-bob. */
export function standInSettings(origin: string): GatewaySettings {
  return readSettings({
    upstreams: [{ name: "main", url: `${origin}/v1`, models: STAND_IN_PRICES }],
    callers: ["ada", "bob"].map((user) => ({
      user,
      org: "acme",
      keySha256: hashOf(`key-of-${user}`),
    })),
  });
}
