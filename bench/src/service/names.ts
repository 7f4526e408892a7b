// The contenders of the benchmarks "service" and "latency".

export const CHECK_LIMIT = "Tidegate, CheckLimit";
export const ENVOY_ONE = "Tidegate, Envoy with one descriptor";
export const ENVOY_THREE = "Tidegate, Envoy with three descriptors";
export const HTTP_CHECK = "Tidegate, POST /v1/check";
export const FORWARD_AUTH = "Tidegate, forward auth";
export const THROTTLE = "Tidegate, CL.THROTTLE";
export const THROTTLECRAB = "throttlecrab";
export const GUBERNATOR = "gubernator";
export const ENVOY_RATELIMIT = "envoyproxy/ratelimit";
