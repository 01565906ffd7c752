/** Preloaded into a member. Reports scripted sizes of the semi-space, and prints each change of its growth factor. */
const v8 = require('node:v8');

const { getHeapSpaceStatistics } = v8;
let semiMib = 8;

v8.getHeapSpaceStatistics = () =>
  getHeapSpaceStatistics().map((space) =>
    space.space_name === 'new_space'
      ? { ...space, space_used_size: 0, space_available_size: semiMib * 2 ** 20 }
      : space,
  );

v8.setFlagsFromString = (flag) => {
  if (!flag.startsWith('--semi-space-growth-factor')) return;
  process.stderr.write(`${flag} at ${semiMib} MiB\n`);
  semiMib = 4;
};

setInterval(() => globalThis.gc(), 500).unref();
