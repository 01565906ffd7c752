/** The reads that compaction must reject, and those that it must not. */
import { describeVariants } from './kv-notation.ts';

/** A history that writes key a at revisions 2, 3, 4 and 5. */
const four = `
      put a=w -> 2
      put a=x -> 3
      put a=y -> 4
      put a=z -> 5`;

describeVariants('reads below a compacted revision', [
  {
    good: 'a read below the compacted revision is rejected',
    history: `${four}
      compact 4 -> 5
      get a at 3 -> {COMPACTED|5 [a=x@3/2/2]}`,
    bad: { 'a read below the compacted revision is served': 'although revisions below 4 were gone before it began' },
  },
  {
    good: 'the compacted revision itself can be read',
    history: `${four}
      compact 4 -> 5
      get a at {4|3} -> 5 [a={y@4/2/3|x@3/2/2}]`,
    bad: { 'the last revision before the compacted one is read': 'although revisions below 4 were gone' },
  },
  {
    good: 'the compacted revision is not rejected',
    history: `${four}
      compact 4 -> 5
      get a at {3|4} -> COMPACTED`,
    bad: { 'the compacted revision is rejected': 'no call had compacted up to 5 by then' },
  },
  {
    good: 'a read before the compaction is served',
    history: `
      ${four}
      c1 100-110 compact 4 -> 5
      c2 {90|111}-120 get a at 3 -> 5 [a=x@3/2/2]`,
    bad: {
      'a read that began after the compaction is served': 'although revisions below 4 were gone before it began',
    },
  },
  {
    good: 'a read concurrent with a compaction and a later put fails with COMPACTED',
    history: `${four}
      c1 100-190 compact 4 -> 5
      c2 110-120 put b=v -> 6
      c3 110-190 get a at 3 -> {COMPACTED|6 [a=x@3/2/2]}`,
    bad: {
      'a compacted read succeeds with a header revision from after the compaction':
        'the call must be refused as COMPACTED',
    },
  },
  {
    good: 'a read of the latest revision is never compacted',
    history: `${four}
      compact 5 -> 5
      get a -> {5 [a=z@5/2/4]|COMPACTED}`,
    bad: { 'a read of the latest revision is rejected': 'no call had compacted up to Infinity by then' },
  },
  {
    good: 'a serializable read on a lagging member may still be served',
    history: `${four}
      compact 4 -> 5
      {peek|get} a at 3 -> {4|5} [a=x@3/2/2]`,
    bad: { 'a linearizable read of a compacted revision succeeds': 'although revisions below 4 were gone' },
  },
  {
    good: 'a serializable read succeeds on a member that has not applied the compaction',
    history: `${four}
      compact 4 -> 5
      put b=v -> 6
      peek a at 3 -> {5|6} [a=x@3/2/2]`,
    bad: { 'a serializable read from after the compaction is served': 'the call must be refused as COMPACTED' },
  },
  {
    good: 'a COMPACTED error proves that an indeterminate compaction was applied',
    history: `${four}
      compact 4 -> ?
      get a at 2 -> COMPACTED
      get a at {4|3} -> 5 [a={y@4/2/3|x@3/2/2}]`,
    bad: {
      'a read succeeds below an indeterminate compaction that is known to be applied':
        'although revisions below 4 were gone',
    },
  },
  {
    good: 'an indeterminate compaction is never applied',
    history: `${four}
      compact 4 -> ?
      get a at 2 -> {5 [a=w@2]|COMPACTED}
      get a at 2 -> 5 [a=w@2]`,
    bad: {
      'a read succeeds after the same read failed with COMPACTED':
        'although revisions below 4 were gone before it began',
    },
  },
  {
    good: 'a COMPACTED error is attributed only to compactions that began before it',
    history: `${four}
      compact 5 -> ?
      get a at 2 -> COMPACTED
      compact 3 -> ?
      get a at {5|4} -> 5 [a={z@5/2/4|y@4/2/3}]`,
    bad: { 'a read succeeds below the only compaction that explains an earlier error': 'revisions below 5 were gone' },
  },
  {
    good: 'the compacted revision can be read at later revisions, too',
    history: `${four}
      compact 4 -> 5
      put b=v -> 6
      get a at {4|3} -> 6 [a={y@4/2/3|x@3/2/2}]`,
    bad: {
      'a compacted revision is read after a later put': 'the call must be refused as COMPACTED',
    },
  },
  {
    good: 'a transaction that reads below the compacted revision is rejected as a whole',
    history: `${four}
      compact 4 -> 5
      txn then put b=v; get a at 3 else - -> {COMPACTED|6 yes ok; [a=x@3/2/2]}
      get b -> {5|6} [{|b=v@6}]`,
    bad: { 'a transaction reads below the compacted revision': 'the call must be refused as COMPACTED' },
  },
]);

describeVariants('COMPACTED', [
  {
    good: 'COMPACTED is returned during a concurrent compaction',
    history: `${four}
      c1 100-190 compact {4|3} -> 5
      c2 110-120 get a at 3 -> COMPACTED`,
    bad: { 'COMPACTED is returned for an uncompacted revision': 'no call had compacted up to 4 by then' },
  },
  {
    good: 'COMPACTED is returned after the compaction began',
    history: `${four}
      c1 {100|130}-190 compact 4 -> 5
      c2 110-120 get a at 3 -> COMPACTED`,
    bad: { 'COMPACTED is returned before the compaction began': 'no call had compacted up to 4 by then' },
  },
  {
    good: 'an indeterminate compaction explains COMPACTED',
    history: `${four}
      compact 4 -> {?|NO_LEADER|FUTURE_REVISION}
      get a at 3 -> COMPACTED`,
    bad: {
      'a failed compaction does not explain COMPACTED': 'no call had compacted up to 4 by then',
      'a rejected compaction does not explain COMPACTED': 'no call had compacted up to 4 by then',
    },
  },
  {
    good: 'a serializable read is rejected when a client compacts',
    history: `${four}
      {compact 4 -> 5|}
      peek a at 3 -> COMPACTED`,
    bad: { 'a serializable read fails with COMPACTED without any compaction': 'no call had compacted up to 4 by then' },
  },
  {
    good: 'a second compaction to the same revision is rejected',
    history: `${four}
      compact 4 -> 5
      compact {4|4|5} -> {COMPACTED|5|COMPACTED}`,
    bad: {
      'a second compaction to the same revision is executed': 'answered, although revisions below 4 were gone',
      'a compaction that goes further is rejected': 'no call had compacted up to 5 by then',
    },
  },
  {
    good: 'compactions at the same time are executed in order',
    history: `${four}
      c1 100-190 compact 4 -> {6|5|5}
      c2 100-190 compact {3|3|4} -> {5|6|5}
      c3 100-110 put b=v -> 6`,
    bad: {
      'a compaction succeeds at a later header revision than a higher compaction':
        'the call must be refused as COMPACTED',
      'two compactions to the same revision are executed': 'the call must be refused as COMPACTED',
    },
  },
  {
    good: 'compactions at the same time and revision are executed in some order',
    history: `${four}
      c1 100-190 compact 4 -> 5
      c2 {100|191}-195 compact 3 -> 5`,
    bad: {
      'a compaction succeeds after a higher compaction has returned': 'answered, although revisions below 4 were gone',
    },
  },
  {
    good: 'a compaction leaves the current keys and revision unchanged',
    history: `${four}
      compact 5 -> {5|6}
      get a -> {5|6|5} [{a=z@5/2/4|a=z@5/2/4|}]`,
    bad: {
      'a compaction consumes a revision': 'revision 6 was made by no call',
      'a compaction removes a key': 'it shows nothing, not a=z',
    },
  },
  {
    good: 'a put is not rejected as COMPACTED',
    history: `${four}
      compact 4 -> 5
      put a=v -> {6|COMPACTED}`,
    bad: { 'a put is rejected as COMPACTED': 'no call had compacted up to Infinity by then' },
  },
]);

describeVariants('FUTURE_REVISION', [
  {
    good: 'a read of a future revision is rejected',
    history: `${four}
      get a at {6|5} -> FUTURE_REVISION`,
    bad: {
      'a read of the current revision is rejected': 'revision 5 had been seen before it began, by client 1: put a=z',
    },
  },
  {
    good: 'a read of a revision that is being made may be rejected',
    history: `${four}
      c1 100-190 put a=v -> 6
      c2 {110|191}-195 get a at 6 -> FUTURE_REVISION`,
    bad: { 'a read of a revision that was made is rejected': 'revision 6 had been seen before it began' },
  },
  {
    good: 'a read of a revision that an indeterminate put may not have made yet is rejected',
    history: `${four}
      put a=v -> ?
      {|get a -> 6 [a=v@6/2/5]}
      get a at 6 -> FUTURE_REVISION`,
    bad: { 'a read of a revision that was seen is rejected': 'revision 6 had been seen before it began' },
  },
  {
    good: 'a serializable read on a lagging member is rejected',
    history: `${four}
      {peek|get} a at 5 -> FUTURE_REVISION`,
    bad: { 'a linearizable read of the current revision is rejected': 'revision 5 had been seen before it began' },
  },
  {
    good: 'a serializable read of a revision that its member does not have yet is not served',
    history: `${four}
      peek a at {3|4} -> 3 [a=x@3/2/2]`,
    bad: {
      'a serializable read of a revision that its member does not have yet is served':
        'must be refused as FUTURE_REVISION',
    },
  },
  {
    good: 'a compaction of a future revision is rejected',
    history: `${four}
      compact {6|5|6} -> {FUTURE_REVISION|FUTURE_REVISION|5}`,
    bad: {
      'a compaction of the current revision is rejected': 'revision 5 had been seen before it began',
      'a compaction of a future revision is executed': 'the call must be refused as FUTURE_REVISION',
    },
  },
  {
    good: 'a transaction that reads a future revision is rejected',
    history: `${four}
      txn then get a at {6|5} else - -> FUTURE_REVISION`,
    bad: { 'a transaction that reads the current revision is rejected': 'revision 5 had been seen before it began' },
  },
  {
    good: 'in an empty store the first revision can be read, and no other',
    history: 'get a at {2|1} -> FUTURE_REVISION',
    bad: { 'in an empty store the first revision cannot be read': 'revision 1 was there from the beginning' },
  },
  {
    good: 'a store that began at 10 has a revision 10, and no other',
    history: `
      first 10
      compact {11|10} -> FUTURE_REVISION`,
    bad: {
      'in a store that began at 10 the first revision cannot be compacted': 'revision 10 was there from the beginning',
    },
  },
  {
    good: 'a read just above a compacted revision fails with FUTURE_REVISION',
    history: `
      put a=x -> ?
      put a=y -> ?
      compact 3 -> ?
      get a at 2 -> COMPACTED
      get a at {4|3} -> FUTURE_REVISION`,
    bad: { 'a read at the compacted revision fails with FUTURE_REVISION': 'revision 3 had been seen before it began' },
  },
  {
    good: 'a read after a compaction has at least the compacted revision',
    history: `
      put a=x -> ?
      put a=y -> ?
      compact 3 -> ?
      get a at 2 -> COMPACTED
      get a -> {3|2} [a={y@3/2/2|x@2}]`,
    bad: {
      'a read after a compaction has a lower header revision':
        'answered from revision 2, although revision 3 had been seen',
    },
  },
]);
