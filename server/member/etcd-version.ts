/**
 * The etcd version that members report. Clients select features by it and parse it as three integers, so it is never
 * Quorate's own version. With `RejectOldCluster`, etcd's Go client accepts no server more than one minor release older.
 */
export const etcdApiVersion = '3.6.11';

/** The cluster version and the storage version that members report. As in etcd, the patch number is 0. */
export const etcdClusterVersion = etcdApiVersion.replace(/\d+$/, '0');
