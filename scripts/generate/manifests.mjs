// Renders deploy/kubernetes.yaml, the objects of the Helm chart for `kubectl apply`.

import { execFileSync } from "node:child_process";
import { condaDirectory, HELM } from "../programs/conda-programs.mjs";
import { findOnPath } from "../programs/find-on-path.mjs";
import { root } from "../setup/packages.mjs";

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
# Written by \`npm run generate\` from deploy/helm, which has more options. docs/kubernetes.md describes both.

`;

/** Returns the Helm of the tests if it was downloaded, else the one on the PATH, or undefined. */
export function findHelm() {
  return findOnPath("helm", condaDirectory(HELM)) ?? findOnPath("helm");
}

export function renderManifests(helm) {
  const values = ["--set", "counts.redisSecret=tidegate-redis"];
  const args = ["template", "tidegate", "deploy/helm", "--no-hooks", ...values];
  const manifests = execFileSync(helm, args, { cwd: root, encoding: "utf8" })
    // Remove the names of templates, and the checksum that makes Helm restart pods.
    .replace(/^# Source: .*\n/gm, "")
    .replace(/^ *# [^\n]*\n *checksum\/settings: .*\n/m, "")
    .replace(/\n+---\n/g, "\n---\n")
    .replace(/^---\n/, "");
  return HEADER + manifests;
}
