// Finds references in Kubernetes objects that lead nowhere. No schema finds them, and most of them fail silently.

// biome-ignore lint/suspicious/noExplicitAny: kubeconform checks the shape of each kind.
type Value = any;

/** An object of any kind. */
export interface KubernetesObject {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly [field: string]: Value;
}

/** Returns the path of each reference whose target is missing. `secrets` are names of Secrets that the user makes. */
export function brokenReferences(
  objects: readonly KubernetesObject[],
  secrets: readonly string[],
): string[] {
  const fields = objects.flatMap((object) =>
    fieldsOf(object, `${object.kind}/${object.metadata.name}`),
  );
  const valuesOf = (key: string) =>
    fields.filter((field) => field.key === key).map(({ value }) => value);

  const find = (kind: string, name: string) =>
    objects.find((object) => object.kind === kind && object.metadata.name === name);
  const has = (kind: string, name: string) => find(kind, name) !== undefined;

  // Only a port that is given by name refers to a port of a container.
  const containerPorts = (valuesOf("ports").flat() as Value[]).filter(
    (port) => port.containerPort > 0,
  );
  const hasPort = (name: Value) =>
    typeof name === "number" || containerPorts.some((port) => port.name === name);

  // A selector whose values are no labels only wraps `matchLabels`, which is checked by itself.
  const selectsSomething = (value: Value) =>
    typeof Object.values(value)[0] !== "string" ||
    valuesOf("labels").some((labels) => isWithin(value, labels));

  // A value that is no address of the form host:port refers to nothing.
  const hasService = (address: string) => {
    const [, host = "", port] = /^(?:redis:\/\/)?([\w-]+):(\d+)$/.exec(address) ?? [];
    const service = find("Service", host);
    return (
      host === "" || service?.spec.ports.some((offered: Value) => offered.port === Number(port))
    );
  };

  // By the name of a field: whether its target exists.
  const targetExists: Record<string, (value: Value) => boolean> = {
    scaleTargetRef: ({ kind, name }) => has(kind, name),
    serviceAccountName: (name) => has("ServiceAccount", name),
    configMap: ({ name }) => has("ConfigMap", name),
    secretKeyRef: ({ name }) => has("Secret", name) || secrets.includes(name),
    secretRef: ({ name }) => secrets.includes(name),
    secretName: (name) => secrets.includes(name),
    volumeMounts: (mounts) => {
      const names = valuesOf("volumes")
        .flat()
        .map(({ name }) => name);
      return mounts.every(({ name }: Value) => names.includes(name));
    },
    selector: selectsSomething,
    matchLabels: selectsSomething,
    port: hasPort,
    targetPort: hasPort,
    value: hasService,
  };

  return fields
    .filter(({ key, value }) => targetExists[key]?.(value) === false)
    .map(({ path }) => path);
}

/** Returns all fields of a value, at any depth. */
function fieldsOf(value: Value, path: string): { key: string; value: Value; path: string }[] {
  if (typeof value !== "object" || value === null) return [];
  return Object.entries<Value>(value).flatMap(([key, inner]) => [
    { key, value: inner, path: `${path}/${key}` },
    ...fieldsOf(inner, `${path}/${key}`),
  ]);
}

/** Whether `whole` has each label of `part`, with the same value. */
function isWithin(part: Value, whole: Value): boolean {
  return Object.entries(part).every(([key, value]) => whole[key] === value);
}
