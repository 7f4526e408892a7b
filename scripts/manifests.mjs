// `npm run manifests`: writes deploy/kubernetes.yaml, the objects of the Helm chart for `kubectl apply`.

import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { root } from "./setup/packages.mjs";

const HEADER = `\
# Tidegate in Kubernetes without Helm: 3 to 10 pods, which keep their counts in your Redis or Valkey.
#
#   kubectl create secret generic tidegate-redis --from-literal=url=redis://:PASSWORD@HOST:6379
#   kubectl apply -f deploy/kubernetes.yaml
#
# Set \`image\` to the image that you pushed. The limits are in the ConfigMap; after you changed them, start new pods:
#
#   kubectl rollout restart deployment/tidegate
#
# Written by \`npm run manifests\` from deploy/helm, which has more options. docs/kubernetes.md describes both.

`;

const [file] = process.argv.slice(2);
const args = [
  "template",
  "tidegate",
  "deploy/helm",
  "--no-hooks",
  "--set",
  "counts.redisSecret=tidegate-redis",
];
const { status, stdout, stderr, error } = spawnSync("helm", args, { cwd: root, encoding: "utf8" });
if (status !== 0) {
  console.error(
    error === undefined ? stderr : "Helm is needed: https://helm.sh/docs/intro/install",
  );
  process.exit(1);
}
const manifests = stdout
  // Remove the names of templates, and the checksum that makes Helm restart pods.
  .replace(/^# Source: .*\n/gm, "")
  .replace(/^ *# [^\n]*\n *checksum\/settings: .*\n/m, "")
  .replace(/\n+---\n/g, "\n---\n")
  .replace(/^---\n/, "");
writeFileSync(file, HEADER + manifests);
