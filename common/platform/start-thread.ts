/** Starts our worker threads without the application's preloads, which may listen on a port or patch the network. */

/** One argument in NODE_OPTIONS, where double quotes protect spaces. */
const ARGUMENT = /(?:"(?:\\.|[^"\\])*"|\S)+/g;
const PRELOAD = /^"?(?:-r|--require|--import|--(?:experimental[-_])?loader)"?(?<equals>=|$)/;
/** With Yarn's Plug'n'Play, a thread finds its modules only through these preloads. */
const YARN_RESOLVER = /\.pnp\.(?:c?js|loader\.mjs)"?$/;

/**
 * Calls `start`, which must create a Worker with `execArgv: []`. The thread then gets no flags from the command line, and
 * all flags of NODE_OPTIONS except its preloads.
 */
export function startThread<T>(start: () => T): T {
  const nodeOptions = process.env['NODE_OPTIONS'];
  if (nodeOptions === undefined) return start();
  // A Worker copies the environment synchronously. Its option `env` would reject valid flags, such as --use-openssl-ca.
  process.env['NODE_OPTIONS'] = withoutPreloads(nodeOptions);
  try {
    return start();
  } finally {
    process.env['NODE_OPTIONS'] = nodeOptions;
  }
}

function withoutPreloads(nodeOptions: string): string {
  const words: string[] = nodeOptions.match(ARGUMENT) ?? [];
  const kept: string[] = [];
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    const preload = PRELOAD.exec(word);
    const hasSeparateValue = preload?.groups?.['equals'] === '';
    const option = hasSeparateValue ? `${word} ${words.shift()}` : word;
    if (preload === null || YARN_RESOLVER.test(option)) kept.push(option);
  }
  return kept.join(' ');
}
