// The contenders of the benchmark "memory".

export const CHECK = "Tidegate, await check";
export const NOW = "Tidegate, checkNow";
export const FLEXIBLE = "rate-limiter-flexible";
