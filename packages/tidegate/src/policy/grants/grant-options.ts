// The public types of grants: the options of Limiter.prepareGrant(), which calls/grants.ts checks, and its result.

/** Options of Limiter.prepareGrant(). */
export interface GrantOptions {
  /** 1 to 128 characters, such as the number of an order. Grants with the same id count once. */
  readonly id: string;
  /** A whole number above 0. */
  readonly units: number;
  /** The name or id of the calendar window. Required if the key, the policy or any plan has several. */
  readonly limit?: string | undefined;
  /** The grant is for the period that contains this time: ISO 8601, or milliseconds since the epoch. Default: now. */
  readonly at?: string | number | undefined;
  /**
   * The end of the key's billing period, in the same form. Default: that of the key's plan or, if neither the request
   * nor an override has one, the latest among all plans. A plan with shorter periods has the grant in only one of them.
   *
   * This is no expiry date: pass the `periodEnd` from `usage`. With a date in the key's next period, the grant still
   * ends with the current one. A date beyond the longest period of any plan is rejected.
   */
  readonly periodEnd?: string | number | undefined;
}

/**
 * Extra units for one key, as Limiter.prepareGrant() returns them. Save the whole object as JSON, and do not change it.
 */
export interface Grant {
  /** For Tidegate: the version of this format. A grant without one has version 1. */
  readonly version?: number;
  /** Of several grants with the same id, only the earliest counts. */
  readonly id: string;
  /** Requests of other policies ignore the grant. */
  readonly policy: string;
  /** Requests with another key ignore it too. A key of more than 200 characters is here as its hash. */
  readonly key: string;
  /** The number of extra units. */
  readonly units: number;
  /** The time of the purchase, in ISO 8601. */
  readonly at: string;
  /** The grant has expired by this time, in ISO 8601. You need not load it after that. */
  readonly periodEnd: string;
  /** The id of the calendar window that it raises. */
  readonly limit: string;
  /** For Tidegate, to find that window again if the limits change. */
  readonly ids: readonly (readonly [string, string])[];
  /** For Tidegate: the length and the end of that window's period. */
  readonly period: { readonly per: string; readonly end: string };
}
