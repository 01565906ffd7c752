/** Draws the scenario of a fleet drill: many clients reconnect together to members with a limited handshake rate. */
import { pick, streamOf } from '../../../../testing/virtual/draws.ts';

export const FLEET_SEEDS = { from: 4_293_000_000, to: 4_294_000_000 } as const;

const FAULTS = ['disconnect', 'leader kill', 'rolling restart', 'full restart'] as const;
const ROUTES = ['endpoint list', 'one address'] as const;

export interface FleetScenario {
  readonly fault: (typeof FAULTS)[number];
  readonly route: (typeof ROUTES)[number];
  readonly clients: number;
  /** The handshakes that each member completes per second. */
  readonly rate: number;
}

export function isFleetSeed(seed: number): boolean {
  return seed >= FLEET_SEEDS.from && seed < FLEET_SEEDS.to;
}

/** Any eight consecutive seeds combine all faults with both routes. */
export function drawFleet(seed: number): FleetScenario {
  const random = streamOf(seed, 'fleet drill');
  return {
    fault: FAULTS[seed % FAULTS.length] as FleetScenario['fault'],
    route: ROUTES[Math.floor(seed / FAULTS.length) % ROUTES.length] as FleetScenario['route'],
    clients: pick(random, [9, 12, 12, 24]),
    rate: pick(random, [1, 2, 4, 4, 8]),
  };
}
