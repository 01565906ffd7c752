/** Injects the fault of a fleet drill. */
import type { FleetScenario } from '../plan/draw-fleet.ts';
import { addressOfMember } from '../world/client-network.ts';
import type { Host, Incarnation } from '../world/host.ts';
import type { World } from '../world/world.ts';
import type { Listeners } from './listeners.ts';

const DOWN_MS = 500;
/** The time between one member's start and the next member's stop. */
const ROLLING_PAUSE_MS = 4_000;

/** Resolves when the last connection has broken. A killed leader stays down. */
export async function injectFault(world: World, listeners: Listeners, { fault }: FleetScenario): Promise<void> {
  const disconnect = ({ id }: Host): void => listeners.reset(addressOfMember(id));
  const restart = (host: Host): void => void world.time.after(DOWN_MS, () => world.start(host));
  const kill = (member: Incarnation): void => {
    world.end(member, undefined, 'is killed');
    disconnect(member.host);
  };
  switch (fault) {
    case 'disconnect':
      return world.hosts.forEach(disconnect);
    case 'leader kill':
      return kill(world.leader as Incarnation);
    case 'full restart':
      world.running.forEach(kill);
      return world.hosts.forEach(restart);
    case 'rolling restart':
      for (const [index, member] of world.running.entries()) {
        if (index > 0) await world.sleep(DOWN_MS + ROLLING_PAUSE_MS);
        await stop(world, member);
        disconnect(member.host);
        restart(member.host);
      }
  }
}

/** Stops a member gracefully, without the restart at a random time that follows in other runs. */
async function stop(world: World, member: Incarnation): Promise<void> {
  const { onEnded } = world;
  await new Promise<Host>((resolve) => {
    world.onEnded = resolve;
    world.stop(member);
  });
  world.onEnded = onEnded;
}
