// The settings file of the gateway: its upstreams, which are the providers of models, and its callers. The file has no
// secrets, only hashes of keys and names of environment variables.

import { createHash } from "node:crypto";
import * as v from "valibot";

/** The two fields in which Chat Completions accepts the maximum number of output tokens. */
export const CHAT_MAX_TOKEN_FIELDS = ["max_completion_tokens", "max_tokens"] as const;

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
  /** The environment variable that has the API key. */
  keyVariable: v.optional(
    v.pipe(
      name,
      v.check(
        (variable) => /^\S+$/.test(process.env[variable] ?? ""),
        ({ input }) => `Set the variable ${input} to the key, without spaces`,
      ),
    ),
  ),
  /**
   * The fields in which the maximum is sent. Ollama ignores max_completion_tokens. OpenAI rejects both together, and
   * its reasoning models reject max_tokens.
   */
  maximumFields: v.optional(
    v.pipe(v.array(v.picklist(CHAT_MAX_TOKEN_FIELDS)), v.nonEmpty()),
    CHAT_MAX_TOKEN_FIELDS,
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
    v.check((list) => isUnique(list.map(({ name }) => name)), "Give each its own name"),
    v.check(
      (list) => isUnique(list.flatMap(({ models }) => Object.keys(models))),
      "List each model once",
    ),
  ),
  callers: v.pipe(
    v.array(caller, "List a caller"),
    v.nonEmpty("List a caller"),
    v.check((list) => isUnique(list.map(({ keySha256 }) => keySha256)), "Give each its own key"),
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
    const isUnknownKey = issue.expected === "never";
    const message = isUnknownKey ? "There is no such setting" : issue.message;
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
