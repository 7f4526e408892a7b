// The contenders of the benchmark "central".

export const TIDEGATE = "Tidegate";
export const FLEXIBLE = "rate-limiter-flexible";
export const PING = "PING alone";
