// The options of express-rate-limit 8, each with its replacement. docs/coming-from/express-rate-limit.md has the rest.

import { hasField } from "../platform/untyped.ts";
import { type Peer, REMOVE, toCode, toWindow } from "./core/options/peer-options.ts";

export const EXPRESS_RATE_LIMIT: Peer = {
  name: "express-rate-limit",
  mount: (call) => `app.use(${call})`,
  defaultLimit: 5,
  replace(options) {
    const { windowMs, max, standardHeaders, ipv6Subnet, passOnStoreError, store } = options;
    const onDenied = writeOnDenied(options);
    const refundWhen = writeRefundWhen(options);

    return {
      windowMs: `window: ${toWindow(windowMs)}`,
      max: `limit: ${toCode(max, "max")}`,
      message: onDenied,
      statusCode: onDenied,
      handler: onDenied,
      keyGenerator: "key: (req) => keyGenerator(req, req.res)",
      ipv6Subnet: `ipv6Prefix: ${ipv6Subnet === false ? 128 : toCode(ipv6Subnet, "56")}`,
      skipSuccessfulRequests: refundWhen,
      skipFailedRequests: refundWhen,
      requestWasSuccessful: refundWhen,
      standardHeaders: writeHeaders(standardHeaders),
      identifier: `name: ${toCode(options.identifier, '"api"')}`,
      store: hasField(store, "increment")
        ? 'store: redisStore({ url }), name: "api" /* from "tidegate/redis" */'
        : undefined,
      passOnStoreError: `onStoreFailure: "${passOnStoreError ? "allow" : "deny"}"`,
      requestPropertyName: { advice: "remove it, and read req.rateLimit" },
      validate: REMOVE,
      logger: "onWarning: (warning) => logger.warn(warning.message)",
    };
  },
};

function writeOnDenied({ handler, message, statusCode = 429 }: Record<string, unknown>): string {
  if (handler) return "onDenied: (req, res, decision, next) => handler(req, res, next)";

  const status = `res.status(${toCode(statusCode, "statusCode")})`;
  return typeof message === "function"
    ? `onDenied: async (req, res) => ${status}.send(await message(req, res))`
    : `onDenied: (req, res) => ${status}.send(${toCode(message ?? "Too many requests", "message")})`;
}

function writeRefundWhen(options: Record<string, unknown>) {
  const { skipSuccessfulRequests, skipFailedRequests, requestWasSuccessful } = options;
  const isSuccess = requestWasSuccessful
    ? "requestWasSuccessful(req, res)"
    : "res.statusCode < 400";
  const wasSuccessful = `res.writableFinished && ${isSuccess}`;

  if (skipSuccessfulRequests && skipFailedRequests) return "refundWhen: () => true";
  if (skipSuccessfulRequests) return `refundWhen: (req, res) => ${wasSuccessful}`;
  return skipFailedRequests ? `refundWhen: (req, res) => !(${wasSuccessful})` : REMOVE;
}

function writeHeaders(standardHeaders: unknown) {
  if (standardHeaders === "draft-8")
    return { advice: "remove it, since these headers are the default" };
  if (!standardHeaders) return "headers: false";
  return `headers: "${standardHeaders === "draft-7" ? "draft-7" : "draft-6"}"`;
}
