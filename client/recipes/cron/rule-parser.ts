/** Parses cron rules with `node-cron`, an optional peer dependency that is loaded on first use. */
import { invalidArgument, messageOf, propertyOf, QuorateError } from '../../core/quorate-error.js';
import type { RuleFields } from './days.js';

/** Parses a cron rule. Throws INVALID_ARGUMENT with node-cron's message if the rule is invalid. */
export type ParseRule = (rule: string) => RuleFields;

const INSTALL = 'schedules need node-cron 4.6 or later: npm install node-cron@4';

/** Caches the module, because even a repeated dynamic import is asynchronous and takes time. */
let loaded: NodeCron | undefined;

/** Loads the rule parser. Rejects with UNSUPPORTED and an install hint if `node-cron` is missing or too old. */
export async function loadParser(): Promise<ParseRule> {
  loaded ??= await loadNodeCron();
  const { parse } = loaded;
  return (rule) => {
    try {
      return parse(rule);
    } catch (error) {
      throw invalidArgument(`rule ${JSON.stringify(rule)}: ${messageOf(error)}`, { cause: error });
    }
  };
}

interface NodeCron {
  readonly parse: ParseRule;
}

type AnyNodeCron = Partial<NodeCron> & { readonly setRunCoordinator?: unknown };

export async function loadNodeCron(load: () => Promise<AnyNodeCron> = () => import('node-cron')): Promise<NodeCron> {
  let nodeCron: AnyNodeCron;
  try {
    nodeCron = await load();
  } catch (error) {
    const isMissing = ['ERR_MODULE_NOT_FOUND', 'MODULE_NOT_FOUND'].includes(String(propertyOf(error, 'code')));
    // On load, node-cron locates its own files, which fails in a CommonJS bundle.
    const notLoaded = `node-cron failed to load (${messageOf(error)}): exclude it from your bundle, for example with esbuild --external:node-cron`;
    throw new QuorateError('UNSUPPORTED', { detail: isMissing ? INSTALL : notLoaded, cause: error });
  }
  const { parse, setRunCoordinator } = nodeCron;
  // A node-cron release without run coordinators would silently run the task on every instance.
  if (parse === undefined || setRunCoordinator === undefined) {
    throw new QuorateError('UNSUPPORTED', { detail: `the node-cron that is installed is too old; ${INSTALL}` });
  }
  return { parse };
}
