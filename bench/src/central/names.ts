// The contenders of the benchmark "central".

export const BUCKET = "Tidegate, token bucket";
export const SLIDING = "Tidegate, sliding window";
export const TWO_LIMITS = "Tidegate, bucket and monthly quota";
export const FLEXIBLE = "rate-limiter-flexible";
export const UNION = "rate-limiter-flexible, union of two";
export const PING = "PING alone";
