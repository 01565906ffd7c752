# Restores a backup from the working directory. The arguments are those of `quorate restore`, the file first.
quorate restore "$@" --replace && exit
status=$?
echo "The restore of $1 failed. Files on the backup volume:"
ls
exit $status
