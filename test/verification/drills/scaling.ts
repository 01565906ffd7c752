import type { Drill } from './drill.ts';
import { untilVoters } from './membership.ts';
import { withArguments } from './pods/set-spec.ts';

export const scaling: Drill = {
  name: 'scaling',
  claim: 'scaled from 1 to 3 and back, the voters are exactly the pods, even with leftover volumes',
  isSmooth: true,
  async run(context) {
    const { set } = context;
    const load = await context.begin(1, '--bootstrap-size=1');
    for (const replicas of [3, 1]) {
      await set.scale(replicas);
      await set.untilReady();
      await untilVoters(set.pods);
      await load.untilWritten();
    }
    // Scale and change the pod template at the same time, as `helm upgrade` can.
    await set.update(withArguments(set.spec, '--snapshot-count=5000'), 3);
    await untilVoters(set.pods);
    await load.untilWritten();
  },
};
