// The options of Limiter.prepareGrant(), as an application writes them. calls/grants.ts checks them.

/** Extra units for one key, on top of a calendar window. */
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
