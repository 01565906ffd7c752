# Saves a backup in the working directory, keeps the newest $KEEP, and prints their names, oldest first.
set -eu
# Files with other names are never deleted.
pattern='quorate-[0-9]*T[0-9]*Z.db'
# A killed job leaves a partial file. A file that is younger than the timeout may belong to a running job.
find . -maxdepth 1 -name "$pattern.part" -mmin "+$TIMEOUT_MINUTES" -delete
# The file gets its name only once it is complete and its checksum is verified.
quoratectl backup save "quorate-$(date -u +%Y%m%dT%H%M%SZ).db"
sync .
ls $pattern | head -n "-$KEEP" | xargs -r rm --
echo 'Backups, oldest first:'
ls $pattern
