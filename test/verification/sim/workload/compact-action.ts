/** The compaction action. It first reads the revisions with no known writer, which the compaction would erase. */
import { between, chance, pick } from './draw.ts';
import { ALL_KEYS } from './keys.ts';
import type { Action, ActionContext } from './action-context.ts';

/** The most gaps that one action reads, so that the client is not blocked for long. The next action continues. */
const GAPS_MAX = 15;

export const compact: Action = async (context) => {
  const { random } = context;
  const revision = drawRevision(context);
  if (!(await closeGaps(context, revision))) return;
  await context.send({ kind: 'compact', revision }, { isPhysical: chance(random, 30) });
};

/** Picks a recent revision, or one next to a watcher's resume point, which is the hardest case for the watcher. */
function drawRevision({ random, sightings, mix, watchPositions }: ActionContext): number {
  const positions = watchPositions();
  if (positions.length === 0 || chance(random, 50)) {
    return Math.max(1, sightings.revision - random.below(mix.historyDepth));
  }
  return Math.max(1, Math.min(sightings.revision, pick(random, positions) + between(random, -1, 2)));
}

async function closeGaps(context: ActionContext, revision: number): Promise<boolean> {
  for (let closed = 0; closed < GAPS_MAX; closed += 1) {
    const next = context.gaps.next(revision);
    if (next === undefined) return true;
    for (const readRevision of next.readAt) {
      const read = await context.send({
        kind: 'range',
        ...ALL_KEYS,
        revision: readRevision,
        limit: 0,
        read: 'linearizable',
      });
      if (read?.outcome.kind !== 'ok') return false;
    }
    context.gaps.close(next.gap);
  }
  return false;
}
