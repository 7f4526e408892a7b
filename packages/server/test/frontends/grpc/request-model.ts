// A model of the decoders of gRPC requests. For a message as protobufjs reads it, with any subset of its fields, it
// says whether a decoder may reject it, and otherwise which argument the limiter must get.

import { withoutUndefined } from "./without-undefined.ts";

export type Message = Readonly<Record<string, unknown>>;

export interface Model {
  mayReject(message: Message): boolean;
  argumentOf(message: Message): Message;
}

export const MAX_TTL_MS = 86_400_000;
/** The only `limits_json` that the model knows to be valid. */
export const LIMITS_JSON = JSON.stringify([{ algorithm: "fixed-window", limit: 5, window: "1s" }]);

const listOf = (repeatedField: unknown = []) => repeatedField as Message[];

export const requestModel: Model = {
  mayReject(message) {
    const hasTwoCosts = Boolean(message.cost_by_unit) && "cost" in message;
    const hasUnknownLimits = Boolean(message.limits_json) && message.limits_json !== LIMITS_JSON;
    return hasTwoCosts || hasUnknownLimits || listOf(message.requests).some(requestModel.mayReject);
  },

  /** An empty policy, plan or list of limits is absent. A key that is absent is empty, except beside a list. */
  argumentOf({ policy, key, plan, limits_json, cost_by_unit, requests, ...unchanged }) {
    return withoutUndefined({
      policy: policy || undefined,
      key: key || (requests ? undefined : ""),
      plan: plan || undefined,
      limits: limits_json ? JSON.parse(LIMITS_JSON) : undefined,
      cost: cost_by_unit,
      requests: requests && argumentsOf(requests),
      ...unchanged,
    });
  },
};

const argumentsOf = (requests: unknown) => listOf(requests).map(requestModel.argumentOf);

export const batchModel: Model = {
  mayReject: requestModel.mayReject,
  argumentOf: ({ requests }) => ({ requests: argumentsOf(requests) }),
};

export const reserveModel: Model = {
  mayReject: requestModel.mayReject,
  argumentOf: ({ ttl_ms, ...request }) => requestModel.argumentOf({ ...request, ttl: ttl_ms }),
};

export const blockModel: Model = {
  mayReject(message) {
    const hasTwoDurations = Boolean(message.retry_after) && message.duration_ms !== undefined;
    return hasTwoDurations || requestModel.mayReject(message);
  },

  argumentOf({ duration_ms, retry_after = "", ...request }) {
    return requestModel.argumentOf({ ...request, duration: duration_ms ?? retry_after });
  },
};

/** Extend and Settle, which name a reservation that is held. */
export const heldModel: Model = {
  mayReject({ reservation = {}, used }) {
    const { ttl_ms, requests } = reservation as Message;
    const hasInvalidTtl = Number(ttl_ms) < 0 || Number(ttl_ms) > MAX_TTL_MS;
    return hasInvalidTtl || [...listOf(used), ...listOf(requests)].some(requestModel.mayReject);
  },

  argumentOf({ reservation = {}, used }) {
    const { id = "", ttl_ms, requests } = reservation as Message;
    const costs = argumentsOf(used).map(({ cost }) => cost ?? null);
    return withoutUndefined({
      id,
      ttlMs: ttl_ms,
      requests: argumentsOf(requests),
      used: costs.length > 1 ? costs : (costs[0] ?? undefined),
    });
  },
};
