// A test's own record of what its customers must be billed: for each, a row for every period with units.

export const QUOTAS = { "": 100, pro: 1_000 };
export type Plan = keyof typeof QUOTAS;

/** A row of the export. Dates are days, such as "2040-01-31". */
export interface BilledPeriod {
  readonly key: string;
  plan: Plan;
  used: number;
  limit: number;
  granted: number;
  readonly periodStart: string;
  periodEnd: string;
  closedBy: string;
}

export class Customer {
  readonly key: string;
  readonly periods: BilledPeriod[] = [];
  /** For each period, its end by the calendar, which a webhook names. */
  readonly plannedEnds = new Map<BilledPeriod, string>();
  plan: Plan = "";
  billingDay = 1;

  constructor(key: string) {
    this.key = key;
  }

  charge(day: string, units: number): void {
    this.#periodOn(day).used += units;
    this.updateTerms(day);
  }

  /** A period keeps the plan with the largest limit that it has had since its first unit. */
  updateTerms(day: string): void {
    const period = this.#periodOn(day);
    const limit = QUOTAS[this.plan] + period.granted;
    if (period.used > 0 && limit >= period.limit) Object.assign(period, { plan: this.plan, limit });
  }

  /** The units of a period that a move has closed count against the quota until its planned end. */
  usedOn(day: string): number {
    const current = this.periods.filter((period) => this.plannedEnds.get(period)! > day);
    return current.reduce((sum, { used }) => sum + used, 0);
  }

  grant(day: string, units: number): void {
    this.#periodOn(day).granted += units;
  }

  /** Closes the current period, and starts one that ends on the new day. */
  moveBillingDay(day: string, billingDay: number): void {
    Object.assign(this.#periodOn(day), { periodEnd: day, closedBy: "move" });
    this.billingDay = billingDay;
    this.#open(day, this.#boundary(day, 1));
  }

  #periodOn(day: string): BilledPeriod {
    const last = this.periods.at(-1);
    if (last !== undefined && day < last.periodEnd) return last;
    return this.#open(this.#boundary(day, 0), this.#boundary(day, 1));
  }

  #open(periodStart: string, periodEnd: string): BilledPeriod {
    const { key, plan } = this;
    const period = {
      key,
      plan,
      used: 0,
      limit: 0,
      granted: 0,
      periodStart,
      periodEnd,
      closedBy: "",
    };
    this.periods.push(period);
    this.plannedEnds.set(period, periodEnd);
    return period;
  }

  /** Returns the last billing day up to `day`, or that so many months later. */
  #boundary(day: string, months: number): string {
    const date = new Date(day);
    const month = date.getUTCMonth() + months - (date.getUTCDate() < this.billingDay ? 1 : 0);
    return new Date(Date.UTC(date.getUTCFullYear(), month, this.billingDay))
      .toISOString()
      .slice(0, 10);
  }
}
