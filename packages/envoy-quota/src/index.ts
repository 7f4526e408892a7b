// The entry point "tidegate-envoy-quota": divides limits among Envoys, which enforce their shares alone. The service
// and the simulator run this code. It depends on neither gRPC nor Redis.

export {
  type ClaimLog,
  type ClaimPage,
  memoryClaimLog,
  PAGE_ENTRIES,
  RETENTION_MS,
} from "./claim-log.ts";
export type { Assignment, EnvoyLink, QuotaKey, Usage } from "./envoy-link.ts";
export { BLOCKED, type QuotaLimit, quotaLimits, UNLIMITED } from "./quota-limits.ts";
export { QuotaNode, type QuotaNodeOptions } from "./quota-node.ts";
export { COUNTED_MS, REPORT_MS } from "./shares.ts";
