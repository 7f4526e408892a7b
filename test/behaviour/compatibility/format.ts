// A format that outlasts a process, or that passes between two versions.

import type { Scope } from "tidegate-test-support/suite-scope";

export interface StoredFormat<Sample> {
  /** Returns a sample as this version writes it. It must survive JSON. Absent if the format is only read now. */
  record?(context: Scope): Promise<Sample>;
  /** Fails unless this version understands a sample of any version so far. */
  read(context: Scope, sample: Sample): Promise<void>;
}
