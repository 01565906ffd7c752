# Restores a backup from the working directory. The arguments are those of `quorate restore`, the file first.
for argument; do
  shift
  if [ "$argument" = --wait-for-majority ] && ! quorate restore --help | grep -q -e "$argument"; then
    echo "This image is too old for $argument: the restored member will serve without waiting."
  else
    set -- "$@" "$argument"
  fi
done
quorate restore "$@" --replace && exit
status=$?
echo "The restore of $1 failed. Files on the backup volume:"
ls
exit $status
