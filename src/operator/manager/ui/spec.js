// The fields of a RedisGroup that the forms offer. fields.js explains the properties.

import { h } from "./dom.js";
import { put, valueAt } from "./fields.js";
import { morph } from "./morph.js";
import { poll } from "./store.js";

// Kubernetes takes a number without a unit as bytes, and "m" as thousandths of a byte.
const BYTES = [/^\d+(\.\d+)?([KMGTP]i|[kMGTP])$/, "a size such as 512Mi or 2Gi"];
const CORES = [/^(\d+(\.\d+)?|\d+m)$/, "a number of cores such as 2, 0.5 or 500m"];
const WINDOW = [/^[1-9]\d{0,4}[mhd]$/, "a time such as 12h or 7d"];
const DURATION = [/^[1-9]\d{0,4}[mh]$/, "a time such as 30m or 24h"];
const BUCKET = [/^(s3|gs|az):\/\/[\w.-]+(\/[\w.=+-]+)*\/?$/, "a bucket such as s3://BUCKET/PATH, gs://BUCKET/PATH or az://CONTAINER/PATH"];
export const OBJECT = [/^[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?$/, "a name in Kubernetes: use lower-case letters, digits, ‘-’ and ‘.’"];

export const at = (path, label, more) => ({ name: path.replaceAll(".", "-"), path, label, ...more });

/** A menu for a boolean. */
export const toggle = (path, label, [off, on], more) => at(path, label, {
  isHalf: true, options: [["", off], ["on", on]], read: (spec) => (valueAt(spec, path) ? "on" : ""), write: (patch, value) => put(patch, path, value && true), ...more,
});

export const image = at("image", "Server and version", {
  placeholder: "the operator’s default", suggestions: ["valkey/valkey:9.0", "library/redis:8", "library/redis:7"].map((name) => `docker.io/${name}`), hint: "An image of Redis 6.2 or later, or of Valkey.",
});

export const replicas = at("replicas", "Instances", { isNumber: true, isHalf: true, owns: /\breplicas\b/, missing: "Enter the number of instances.", hint: "Including the primary." });
export const shards = at("shards", "Shards", { isNumber: true, isHalf: true, owns: /\bmaxShards\b/ });

export const memoryLimit = at("resources.limits.memory", "Memory", { format: BYTES, isHalf: true, owns: /\bmaxMemory\b/, placeholder: "no limit", hint: "The limit of each instance." });

export const resources = [
  memoryLimit,
  at("resources.requests.memory", "Reserved memory", { format: BYTES, isHalf: true, hint: "Empty: as much as the limit." }),
  at("resources.limits.cpu", "CPU", { format: CORES, isHalf: true, placeholder: "no limit" }),
  at("resources.requests.cpu", "Reserved CPU", { format: CORES, isHalf: true }),
];

export const volume = at("storage.size", "Volume", {
  format: BYTES, isHalf: true, owns: /\bmaxStorage\b/, write: (patch, size) => put(patch, size ? "storage.size" : "storage", size),
});

const CLASS = { format: OBJECT, isHalf: true, placeholder: "the cluster’s default", suggestions: [] };
export const storageClass = at("storage.storageClassName", "StorageClass", { ...CLASS, hint: "Of the volumes. It can’t be changed later." });

/** Suggests the cluster's StorageClasses in the fields of a form that take one. */
export function suggestClasses(signal, inputs) {
  const all = [storageClass.name, "claim-class"].map(inputs.named).filter(Boolean);
  const source = all.length > 0 && poll(signal, "storage-classes", 60000, () => {
    for (const { list } of all) morph(list, source.value?.names?.map((value) => h("option", { value })));
  });
}

/** Both arguments are functions of the form's values. */
export function autoscale(hasVolumes, hasShards) {
  const isOn = (values) => Boolean(values["autoscale-maxMemory"] || (hasVolumes(values) && values["autoscale-maxStorage"]) || (hasShards(values) && values["autoscale-maxShards"]));
  const bound = (key, label, more) => at(`autoscale.${key}`, label, {
    isHalf: true, placeholder: "no growth", owns: new RegExp(`\\b${key}\\b`),
    write: (patch, value, _, values) => (isOn(values) ? put(patch, `autoscale.${key}`, value) : put(patch, "autoscale", null)), ...more,
  });
  return [
    bound("maxMemory", "Memory up to", { format: BYTES, hint: "Of each instance." }),
    bound("maxStorage", "Volume up to", { format: BYTES, when: hasVolumes, hint: "More memory needs larger volumes." }),
    bound("maxShards", "Shards up to", { isNumber: true, when: hasShards }),
    toggle("autoscale.shrink", "When the load falls", ["Keep the size", "Shrink again"], { when: isOn, hint: "Volumes never shrink." }),
    at("autoscale.shrinkAfter", "Shrink after", { isHalf: true, format: DURATION, placeholder: "24h", when: (values) => isOn(values) && values["autoscale-shrink"] !== "" }),
  ];
}

export const failover = (hasShards) => [
  at("failover.strictReplicas", "Strict mode", {
    isNumber: true, isHalf: true, when: (values) => !hasShards(values), owns: /\bstrictReplicas\b/, read: (spec) => spec.failover?.strictReplicas || "",
    options: [["", "Off"], ["1", "WAIT 1, from 3 instances"], ["2", "WAIT 2, from 4 instances"]], hint: "No failover loses a write that this WAIT has confirmed.",
  }),
  at("failover.minReplicas", "Replicas that a write needs", { isNumber: true, isHalf: true, placeholder: "0", hint: "With 1, a primary that is cut off refuses writes." }),
];

export const forwarder = (hasShards) => [
  at("forwarder.replicas", "Forwarders", {
    isNumber: true, isHalf: true, when: (values) => !hasShards(values), placeholder: "none", suggestions: ["2", "3"],
    hint: "Their clients stay connected in a switchover. Use 2 or more.",
    read: (spec) => spec.forwarder && (spec.forwarder.replicas ?? 2), write: (patch, number) => put(patch, number === null ? "forwarder" : "forwarder.replicas", number),
  }),
  toggle("forwarder.confirm", "Reply to a write", ["At once", "When the replicas have it"], {
    when: (values) => !hasShards(values) && values["forwarder-replicas"] !== "", hint: "With strict mode, clients then need no WAIT.",
  }),
];

const hasStore = ({ store }) => store !== "";
const isBucket = ({ store }) => store === "bucket";
const isNewClaim = ({ store }) => store === "new-claim";
const hasNewKeys = (values) => isBucket(values) && values.credentials === "new";

/** The variables that each provider reads. */
const CREDENTIALS = [
  ["s3", "AWS_ACCESS_KEY_ID", "Access key ID"], ["s3", "AWS_SECRET_ACCESS_KEY", "Secret access key"],
  ["az", "AZURE_STORAGE_ACCOUNT_NAME", "Storage account"], ["az", "AZURE_STORAGE_ACCOUNT_KEY", "Key of the account"],
  ["gs", "GOOGLE_SERVICE_ACCOUNT_KEY", "Text of the JSON key file"],
].map(([scheme, key, label]) => ({
  name: key, label, isSecret: true, isHalf: scheme !== "gs", missing: `Fill in ‘${label}’.`, secret: (values) => [values["backup-destination-secretName"], key],
  when: (values) => hasNewKeys(values) && (/^(az|gs):/.exec(values["backup-destination-url"])?.[1] ?? "s3") === scheme,
}));

export const backup = [
  {
    name: "store", label: "Backups",
    options: [["", "None"], ["bucket", "To a bucket: S3, Google Cloud or Azure"], ["claim", "To an existing PersistentVolumeClaim"], ["new-claim", "To a new PersistentVolumeClaim"]],
    read: (spec) => (!spec.backup ? "" : spec.backup.destination.claimName ? "claim" : "bucket"),
    write: (patch, store) => store || put(patch, "backup", null),
  },
  at("backup.destination.claimName", "Name of the claim", { when: ({ store }) => store.endsWith("claim"), format: OBJECT, missing: "Enter the name of the claim." }),
  {
    name: "claim-size", label: "Size of the claim", when: isNewClaim, isHalf: true, value: "10Gi", format: BYTES, owns: /^claims\.size /, missing: "Enter the size of the claim.",
    claim: (values) => ({ name: values["backup-destination-claimName"], size: values["claim-size"], storage_class: values["claim-class"] || null, is_shared: values["claim-access"] !== "" }),
  },
  { ...CLASS, name: "claim-class", label: "StorageClass of the claim", when: isNewClaim },
  { name: "claim-access", label: "Used from", when: isNewClaim, options: [["", "One node (ReadWriteOnce)"], ["many", "Many nodes (ReadWriteMany)"]], hint: "Choose many for a Redis Cluster, or if groups share it." },
  at("backup.destination.url", "Bucket and path", { when: isBucket, format: BUCKET, placeholder: "s3://BUCKET/PATH", missing: "Enter the bucket." }),
  { name: "credentials", label: "Credentials", when: isBucket, isHalf: true, options: [["", "Existing ones"], ["new", "Type them, for a new Secret"]] },
  at("backup.destination.secretName", "Secret with the credentials", {
    when: isBucket, isHalf: true, format: OBJECT, owns: /needs credentials/, missing: (values) => hasNewKeys(values) && "Enter a name for the new Secret.", hint: "With keys like AWS_ACCESS_KEY_ID.",
  }),
  ...CREDENTIALS,
  at("backup.destination.endpoint", "Endpoint", {
    when: isBucket, isHalf: true, hint: "For Azure, and S3 outside AWS.",
    check: (text) => !/^https?:\/\/[^@$? ]+$/.test(text) && "Write it like https://s3.example.org, without a login or a query.",
  }),
  at("backup.destination.region", "Region", { when: isBucket, isHalf: true, format: [/^[\w-]{1,64}$/, "a region such as eu-central-1"] }),
  toggle("backup.destination.allowHttp", "Endpoint without TLS", ["Refuse", "Allow (allowHttp)"], {
    isHalf: false, owns: /\ballowHttp\b/, when: (values) => isBucket(values) && values["backup-destination-endpoint"].startsWith("http:"), hint: "Others in the network can then read the backups.",
  }),
  at("backup.destination.serviceAccountName", "ServiceAccount", { when: isBucket, format: OBJECT, hint: "Only for a workload identity, in place of a Secret." }),
  at("backup.schedule", "Schedule", { when: hasStore, isHalf: true, placeholder: "only on request", suggestions: ["0 3 * * *", "0 * * * *"], hint: "0 3 * * * is daily at 03:00." }),
  at("backup.keep", "Snapshots to keep", { when: hasStore, isHalf: true, isNumber: true, placeholder: "7" }),
  {
    name: "continuous", label: "Continuous backup", when: hasStore, isHalf: true, options: [["", "Off"], ["on", "On"]], hint: "It stores every write.",
    read: (spec) => (spec.backup?.continuous ? "on" : ""),
    write: (patch, on) => put(patch, "backup.continuous", on && { window: "7d" }),
  },
  at("backup.continuous.window", "Restorable for", { when: (values) => hasStore(values) && values.continuous !== "", isHalf: true, format: WINDOW, placeholder: "7d" }),
];
