// The properties that limits of all algorithms have.

export interface LimitBase {
  /** Name in decisions and headers. If undefined, it is derived from the policy's. */
  readonly name: string | undefined;
  /** Whether a request brings it, in a list with other ids than the policy's. It then continues no other id. */
  readonly isOwnRule?: boolean | undefined;
  /** The unit of a cost that it counts. Absent if it has none. */
  readonly unit?: string;
  /** Maximum number of units: capacity, count or permits. */
  readonly limit: number;
  /**
   * Length of the window, time to refill an empty bucket, or ttl of a permit, in microseconds. For a calendar window:
   * its shortest usual length.
   */
  readonly windowUs: number;
  /** Whether requests beyond the limit are flagged instead of denied. */
  readonly soft: boolean;
  /**
   * Format of the state, in letters, digits, and `, / _ + . -`. States written under the same rule need no conversion;
   * `name` and `soft` are not part of it, and `limit` only for a bucket.
   */
  readonly rule: string;
  /** Length of the state, in numbers. All zeros are the state of an unused key. */
  readonly width: number;
  /** Whether the state also has the total of the window before. Only a calendar window can keep it. */
  readonly keepsPrevious?: boolean;
}
