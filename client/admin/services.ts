/** Loads generated services on first use, so that a program without admin calls does not load them at startup. */
export const clusterService = once(async () => (await import('../../proto/gen/etcd/cluster.ts')).ClusterDefinition);
export const maintenanceService = once(
  async () => (await import('../../proto/gen/etcd/maintenance.ts')).MaintenanceDefinition,
);
export const diagnosisService = once(
  async () => (await import('../../proto/gen/quorate/v1/diagnosis.ts')).DiagnosisDefinition,
);

/** Loads all of them now. A test cluster needs this, because even a repeated import takes real time. */
export async function loadServices(): Promise<void> {
  await Promise.all([clusterService(), maintenanceService(), diagnosisService()]);
}

function once<Service>(load: () => Promise<Service>): () => Promise<Service> {
  let loaded: Service | undefined;
  return async () => (loaded ??= await load());
}
