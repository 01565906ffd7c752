/**
 * Chooses the members of an imported cluster. The default is the source's member list: if each machine imported into a
 * cluster of its own, several clusters would accept writes behind one endpoint list.
 */
import { ConfigError, type ServerConfig } from '../config/config.ts';
import type { OptionName } from '../config/config-options.ts';
import { collectGiven, type Environment } from '../config/config-sources.ts';
import { shareAddress } from '../lib/endpoint-url.ts';
import type { SourceMember } from '../storage/etcd-snapshot/saved-members.ts';
import { restoreConfig } from './restore-args.ts';

export interface ImportMembers {
  readonly config: ServerConfig;
  /** Lines for the summary of the import. */
  readonly notes: readonly string[];
}

const SINGLE = 'so this import creates a cluster with a single member';

/** `flags` are the server's flags on the command line. Throws ConfigError if the source's list is needed but unusable. */
export function chooseMembers(
  listed: readonly SourceMember[],
  flags: readonly string[],
  environment: Environment,
): ImportMembers {
  const load = (...more: readonly string[]): ServerConfig =>
    restoreConfig(
      { others: [...flags.filter((flag) => flag !== '--'), ...more] },
      { environment, printError: () => undefined },
    );
  const { own, etcd } = collectGiven(flags, environment);
  const isSet = (name: OptionName): boolean => ((own.values.get(name) ?? etcd.values.get(name))?.value ?? '') !== '';
  const config = load();
  const unchanged = (...notes: readonly string[]): ImportMembers => ({ config, notes });
  const members = listed.filter(({ name }) => name !== '');
  if (config.joinsByItself || members.length === 1) return unchanged();

  const list = members
    .flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`))
    .sort()
    .join();
  const self = members.find((member) => isThisMember(member, config, isSet));
  if (isSet('initial-cluster')) {
    if (self === undefined || config.initialCluster.length >= members.length) return unchanged();
    return unchanged(
      `warning: --initial-cluster omits members of the source (${list}). All imports must use the same list`,
    );
  }
  if (members.length === 0)
    return unchanged(`the snapshot lists no members, ${SINGLE}. For several members, pass --initial-cluster`);
  if (self === undefined) {
    return unchanged(
      `warning: --name and the peer URL match no member of the source (${list}), ${SINGLE}`,
      "to migrate all members, import again into an empty data directory, with this member's --name or with --initial-cluster",
    );
  }
  try {
    if (new Set(members.map(({ name }) => name)).size < members.length) throw new ConfigError(['a name is used twice']);
    const identity = [`--name=${self.name}`, `--initial-advertise-peer-urls=${self.peerUrls.join()}`];
    return {
      config: load(...identity, `--initial-cluster=${list}`, '--discovery-srv='),
      notes: [`this is "${self.name}" of the source's members ${list}. For other members, pass --initial-cluster`],
    };
  } catch (error: unknown) {
    if (!(error instanceof ConfigError)) throw error;
    throw new ConfigError([`cannot use the source's members (${list}): pass --initial-cluster`, ...error.problems]);
  }
}

/**
 * Default values identify no member. Neither does a known name at another address: that is a copy or a move of the
 * cluster, which must not dial the source's peers.
 */
function isThisMember(member: SourceMember, config: ServerConfig, isSet: (name: OptionName) => boolean): boolean {
  if (isSet('name') && member.name !== config.name) return false;
  const own = config.initialAdvertisePeerUrls;
  const urls = member.peerUrls.map((url) => url.toLowerCase());
  const isAtAddress = shareAddress(
    urls,
    own.map(({ url }) => url),
  );
  if (isSet('initial-advertise-peer-urls')) return isAtAddress;
  if (!isSet('listen-peer-urls')) return isSet('name');
  // A member may listen on 0.0.0.0 or an IP address and advertise a DNS name, so only the port can contradict a name.
  return isSet('name') ? own.some(({ port }) => urls.some((url) => url.endsWith(`:${port}`))) : isAtAddress;
}
