# Saves a backup in the working directory, keeps the newest $KEEP, and prints their names, oldest first.
set -eu
# Files with other names are never deleted.
pattern='quorate-[0-9]*T[0-9]*Z.db'
stale_file=quorate-no-quorum.db
# The exit code of quoratectl without a quorum.
unavailable=4
# A killed job leaves a partial file. A file that is younger than the timeout may belong to a running job.
find . -maxdepth 1 \( -name "$pattern.part" -o -name "$stale_file.part" \) -mmin "+$TIMEOUT_MINUTES" -delete
# The file gets its name only once it is complete and its checksum is verified.
file="quorate-$(date -u +%Y%m%dT%H%M%SZ).db"
run_save() {
  status=0
  output=$(quoratectl backup save "$@" 2>&1) || status=$?
  printf '%s\n' "$output"
}
save() {
  is_stale=false
  # An image whose quoratectl would accept a stale backup rejects this option.
  run_save "$file" --allow-stale=false
  if [ "$status" = "$unavailable" ]; then
    is_stale=true
    run_save --allow-stale "$stale_file"
  fi
}
# Node.js reports EDQUOT by its number.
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
sync .
# A stale backup must neither displace a complete one nor silence the alert for missing backups.
if $is_stale; then
  echo "Saved as $stale_file. The job fails, because no quorum confirmed this backup."
  exit "$unavailable"
fi
surplus_backups | xargs -r rm --
echo 'Backups, oldest first:'
ls $pattern
