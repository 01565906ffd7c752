/** Direct reads of the keys in memory, for diagnosis. They change nothing, and check permissions only if they take `rights`. */
import { ALL_RIGHTS, type KeyRights } from '../auth/key-rights.ts';
import { type HistoryPage, type HistoryQuery, selectHistoryPage } from './history-page.ts';
import { type Children, type ChildrenQuery, listChildren } from './list-children.ts';
import type { Store } from './store.ts';
import { type UsageQuery, UsageScan } from './usage-scan.ts';

export interface KeyIndex extends Pick<Store, 'live' | 'everyLive' | 'countLive'> {
  readonly keys: Pick<Store['keys'], 'get' | 'scan'>;
  children(query: ChildrenQuery, rights?: KeyRights): Children;
  historyPage(query: HistoryQuery): HistoryPage;
  /** Starts to sum the bytes by prefix of the keys that `rights` allow to read. */
  openUsageScan(query: UsageQuery, rights: KeyRights): UsageScan;
}

export function keyIndexOf(store: Store): KeyIndex {
  return {
    keys: store.keys,
    live: (key) => store.live(key),
    everyLive: (...args) => store.everyLive(...args),
    countLive: (range) => store.countLive(range),
    children: (query, rights = ALL_RIGHTS) => listChildren(store, query, rights),
    historyPage: (query) => selectHistoryPage(store, query),
    openUsageScan: (query, rights) => new UsageScan(store, query, rights),
  };
}
