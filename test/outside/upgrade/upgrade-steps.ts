// The examples of the last release that no longer work as they stand. Each needs an upgrade step in the changelog.
// examples.test.ts takes these steps as a user would, and the examples must then work again.

export interface UpgradeStep {
  /** Words of the step in CHANGELOG.md. Line breaks do not matter. */
  readonly changelog: string;
  /** A file of the last release, such as "docs/recipes/plans.md". */
  readonly file: string;
  /** Each occurrence of this text in the file is replaced. */
  readonly before: string;
  readonly after: string;
}

export const UPGRADE_STEPS: readonly UpgradeStep[] = [
  {
    changelog: "give the file `access`",
    file: "deploy/helm/values.yaml",
    before: "config: |\n",
    after: "config: |\n  access: { anonymous: { permissions: [check, reserve] } }\n",
  },
  {
    changelog: "give the file `access`",
    file: "docs/recipes/regions.md",
    before: "host: 0.0.0.0\n",
    after: "host: 0.0.0.0\naccess: { anonymous: { permissions: [check, reserve] } }\n",
  },
];
