/**
 * The etcd version that members report. Clients select features by it and parse it as three integers, so it is never
 * Quorate's own version.
 */
export const etcdApiVersion = '3.5.30';
