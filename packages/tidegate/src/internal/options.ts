// The entry point "tidegate/internal/options": the checks of the library, for programs that read options from
// elsewhere, such as a file. Errors name the path of the option, its value and the remedy.

export { hasTrait } from "../algorithms/algorithms.ts";
export { keptCounts } from "../algorithms/changed-limits.ts";
export { derivedName } from "../algorithms/limit-id.ts";
export { compileLimits, MAX_LIMITS, readLimitId, validateLimit } from "../algorithms/limits.ts";
export {
  ALGORITHMS,
  type AlgorithmOption,
  describeLimit,
  formatNumber,
} from "../algorithms/words.ts";
export { isBlocked } from "../decisions/decision.ts";
export { SOURCE_INDEX, SOURCES } from "../decisions/sources.ts";
export { type FieldPath, type FieldProblem, formatPath, reasonOf } from "../errors.ts";
export { canonicalKey } from "../options/address-ranges.ts";
export {
  addressKey,
  DEFAULT_IPV6_PREFIX,
  validateIpv6Prefix,
} from "../options/client-ip.ts";
export { type DurationBounds, parseDuration, validateDuration } from "../options/duration.ts";
export {
  didYouMean,
  joinWords,
  MAX_UNITS,
  NAME_PATTERN,
  optionError,
  unknownKey,
  unknownName,
  validateName,
  validateNumber,
  validateWord,
} from "../options/options.ts";
export {
  formatPeerAddress,
  isHostName,
  parsePeerAddress,
} from "../options/peer-address.ts";
export { HAS_PLACEHOLDER, hasPlaceholder, rejectPlaceholder } from "../options/placeholder.ts";
export {
  describeProblem,
  invalid,
  show,
  withPath,
} from "../options/problem.ts";
export { redactText, redactUrl } from "../options/redact.ts";
export {
  DEFAULT_KEY_PREFIX,
  parseRedisUrl,
  validateKeyPrefix,
} from "../options/redis-url.ts";
export { nearest } from "../options/spelling.ts";
export { asTrustAnchors } from "../options/trust-anchors.ts";
export {
  forwardedAddress,
  lacksClient,
  proxyDeniedMessage,
  type TrustedProxies,
  validateProxyRange,
} from "../options/trusted-proxies.ts";
export { type CompiledPolicy, compilePolicy, readPolicy } from "../policy/compile-policy.ts";
export { countedKey, ownCopy } from "../policy/counted-key.ts";
export type { LimitSet } from "../policy/limit-set.ts";
export {
  followId,
  followLimits,
  type PolicyIds,
  readPolicyIds,
} from "../policy/overrides/followed-limits.ts";
export { effectText, validateOverride, writtenLimits } from "../policy/overrides/overrides.ts";
export {
  createPolicy,
  DEFAULT_TIMEOUT_MS,
  MAX_RECORD_MS,
  MAX_TIMEOUT_MS,
} from "../policy/policy.ts";
export {
  COORDINATIONS,
  dependsOnNodes,
  FAILURE_ANSWERS,
  hasFallback,
  PARTITIONS,
  POLICY_OPTIONS,
} from "../policy/policy-options.ts";
export {
  MAX_ID_LENGTH,
  MAX_KEY_LENGTH,
  MAX_LIST_REQUESTS,
  type ReserveHints,
  rejectBareNumber,
  requestError,
  type WaiterHint,
} from "../policy/request.ts";
export { readShare } from "../policy/thresholds.ts";
export { type CountedFeature, type CounterName, listCounters } from "../ports/counters.ts";
export { DEGRADED_MODES, REMAINING_BOUNDS } from "../ports/telemetry.ts";
