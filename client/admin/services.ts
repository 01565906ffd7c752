/** Loads generated services on first use, so that a program without admin calls does not load them at startup. */
export const clusterService = async () => (await import('@quorate/proto/etcd/cluster.js')).ClusterDefinition;
export const maintenanceService = async () =>
  (await import('@quorate/proto/etcd/maintenance.js')).MaintenanceDefinition;
export const diagnosisService = async () =>
  (await import('@quorate/proto/quorate/v1/diagnosis.js')).DiagnosisDefinition;
