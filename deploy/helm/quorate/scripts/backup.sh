# Saves a backup in the working directory, keeps the newest $KEEP, and prints their names, oldest first.
set -eu
# Files with other names are never deleted.
pattern='quorate-[0-9]*T[0-9]*Z.db'
# A killed job leaves a partial file. A file that is younger than the timeout may belong to a running job.
find . -maxdepth 1 -name "$pattern.part" -mmin "+$TIMEOUT_MINUTES" -delete
# The file gets its name only once it is complete and its checksum is verified.
file="quorate-$(date -u +%Y%m%dT%H%M%SZ).db"
save() {
  status=0
  output=$(quoratectl backup save "$file" 2>&1) || status=$?
  printf '%s\n' "$output"
}
# Older releases of Node.js report EDQUOT by its number.
is_volume_full() {
  [ "$status" != 0 ] && printf '%s\n' "$output" | grep -Eq 'cannot write the backup: .*(ENOSPC|EDQUOT|error -122)'
}
surplus_backups() {
  ls $pattern 2>/dev/null | head -n "-$KEEP"
}
keeps_intact_backup() {
  for kept in $(ls -r $pattern | head -n "$KEEP"); do
    if quoratectl backup check "$kept"; then return 0; fi
  done
  echo "None of the newest $KEEP backups is intact, so no older backup is deleted."
  return 1
}
save
# After $KEEP was lowered, the surplus backups may take the space that the new backup needs.
if is_volume_full && [ -n "$(surplus_backups)" ] && keeps_intact_backup; then
  echo "The volume is full. Deleting all but the newest $KEEP backups, and saving again."
  surplus_backups | xargs -r rm --
  save
fi
if is_volume_full; then
  echo "The volume must hold $((KEEP + 1)) backups. Enlarge it, or lower backup.keep."
fi
[ "$status" = 0 ] || exit "$status"
# A stale backup must neither displace a complete one nor silence the alert for missing backups.
case $output in *'may be stale'*)
  mv "$file" quorate-no-quorum.db
  sync .
  echo 'Saved as quorate-no-quorum.db. The job fails, because no quorum confirmed this backup.'
  exit 1
esac
sync .
surplus_backups | xargs -r rm --
echo 'Backups, oldest first:'
ls $pattern
