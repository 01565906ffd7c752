# Saves a backup in the working directory, keeps the newest $KEEP, and prints their names, oldest first.
set -eu
# Files with other names are never deleted.
pattern='quorate-[0-9]*T[0-9]*Z.db'
# A killed job leaves a partial file. A file that is younger than the timeout may belong to a running job.
find . -maxdepth 1 -name "$pattern.part" -mmin "+$TIMEOUT_MINUTES" -delete
# The file gets its name only once it is complete and its checksum is verified.
file="quorate-$(date -u +%Y%m%dT%H%M%SZ).db"
status=0
output=$(quoratectl backup save "$file" 2>&1) || status=$?
printf '%s\n' "$output"
[ "$status" = 0 ] || exit "$status"
# A stale backup must neither displace a complete one nor silence the alert for missing backups.
case $output in *'may be stale'*)
  mv "$file" quorate-no-quorum.db
  sync .
  echo 'Saved as quorate-no-quorum.db. The job fails, because no quorum confirmed this backup.'
  exit 1
esac
sync .
ls $pattern | head -n "-$KEEP" | xargs -r rm --
echo 'Backups, oldest first:'
ls $pattern
