/** SQL fragments that record a transaction's claims in its local settings, which a rollback restores. */

/** The number of settings that list a transaction's claims. A session never frees a setting, so fences must share them. */
const CLAIM_LISTS = 256;
/** The setting that lists the tables `fences` under `quorate_maintenance()`. Each schema can have its own table. */
const MAINTENANCE_LIST = "'quorate.maintenance'";
const TABLE_ENTRY = "'<' || 'fences'::regclass::oid || '>'";

const listOf = (name: string): string => `'quorate.claims_' || (hashtext(${name}) & ${CLAIM_LISTS - 1})`;
/** Returns the list entry for a claim. It includes the table, because each schema can have its own fences. */
const entryOf = (name: string): string =>
  `'<' || 'fences'::regclass::oid || '/' || encode(convert_to(${name}, 'UTF8'), 'hex') || '>'`;

const isListed = (list: string, entry: string): string =>
  `(strpos(current_setting(${list}, true), ${entry}) > 0) IS TRUE`;

/** Returns a PL/pgSQL block that adds `entry` to the setting `list`. */
const addTo = (list: string, entry: string): string => `DECLARE
      list text := ${list};
      entries text := coalesce(current_setting(list, true), '');
      entry text := ${entry};
    BEGIN
      IF strpos(entries, entry) = 0 THEN entries := set_config(list, entries || entry, true); END IF;
    END;`;

export const START_MAINTENANCE: string = addTo(MAINTENANCE_LIST, TABLE_ENTRY);
export const IS_IN_MAINTENANCE: string = isListed(MAINTENANCE_LIST, TABLE_ENTRY);

export function recordClaim(name: string): string {
  return addTo(listOf(name), entryOf(name));
}

/** Returns the condition that the transaction has claimed the fence `name`. It is never null. */
export function isRecorded(name: string): string {
  return isListed(listOf(name), entryOf(name));
}

/** Like `isRecorded`, but also true under the maintenance of all fences. */
export function isClaimed(name: string): string {
  return `(${isRecorded(name)}
      OR ${IS_IN_MAINTENANCE})`;
}

/** A trigger records the exclusive claims, so that those of `fenced` count too. */
export const RECORD_FUNCTION: string = `
  CREATE OR REPLACE FUNCTION quorate_record_claim() RETURNS trigger
  LANGUAGE plpgsql SET search_path FROM CURRENT AS $function$
  BEGIN
    ${recordClaim('NEW.name')}
    RETURN NULL;
  END $function$;`;

export const IS_RECORDING =
  "EXISTS (SELECT FROM pg_trigger WHERE tgrelid = 'fences'::regclass AND tgname = 'quorate_record_claim')";
