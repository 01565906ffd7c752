/** The seeds on which fake-worker.ts misbehaves, named by how it does. */
export const FAKE_SEEDS = { violates: 1001, throws: 1002, dies: 1003, hangs: 1004, rejectsLater: 1005 } as const;
