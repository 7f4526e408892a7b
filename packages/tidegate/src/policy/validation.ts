// The entry point "tidegate/validation": the checks of the library, for programs that read options from elsewhere, such
// as a file. Errors name the path of the option, its value and the remedy.

export { messageOf } from "../errors.ts";
export { canonicalKey } from "./address-ranges.ts";
export { addressKey, DEFAULT_IPV6_PREFIX, validateIpv6Prefix } from "./client-address.ts";
export { compilePolicy } from "./compile-policy.ts";
export { countedKey } from "./counted-key.ts";
export { type DurationBounds, MAX_WAIT_MS, parseDuration, validateDuration } from "./duration.ts";
export { definitionOfLimit, validateName } from "./limits.ts";
export { type OptionProblem, OptionReader } from "./option-reader.ts";
export {
  didYouMean,
  joinWords,
  type NumberBounds,
  nearest,
  optionError,
  show,
  unknownName,
  validateNumber,
  validateWord,
} from "./options.ts";
export { createOverrides } from "./overrides.ts";
export { formatPeerAddress, type PeerAddress, parsePeerAddress } from "./peer-address.ts";
export { COORDINATIONS, createPolicy } from "./policy.ts";
export { redactRedisUrl } from "./redact-redis-url.ts";
export { parseRedisUrl, type RedisAddress, validateKeyPrefix } from "./redis-url.ts";
export { MAX_EVERY, MAX_KEY_LENGTH, MAX_UNITS, requestError } from "./request.ts";
export { asTrustAnchors } from "./trust-anchors.ts";
