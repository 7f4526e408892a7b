// Describes a running server to the processes that call it.

/** The number of overrides, by the name of the server. */
export const OVERRIDES = { fewOverrides: 1_000, manyOverrides: 200_000 };
/** The policy that has those overrides. */
export const CUSTOMERS_POLICY = "saas";

export type ServerName =
  | "folder"
  | "redis"
  | "redisTls"
  | "cluster"
  | "postgres"
  | "service"
  | "serviceTls"
  | keyof typeof OVERRIDES;

export interface Server {
  /** For `"folder"`, its path. */
  readonly url: string;
  /** Its processor time is that of these processes and their children. */
  readonly pids: readonly number[];
  /** Only the service has the remaining fields. */
  readonly ports?: { readonly grpc: number; readonly admin: number; readonly resp: number };
  readonly token?: string;
  readonly folder?: string;
}

export function customerOf(index: number): string {
  return `org:${1_000_000 + index}`;
}
