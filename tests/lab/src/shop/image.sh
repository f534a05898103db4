#!/bin/sh
# Makes the image localhost/shop from the programs of this host. $1: docker or podman. $2: the text of the front page.
set -eu
root=$(mktemp -d)
mkdir -p "$root/bin" "$root/tmp" "$root/www/cgi-bin"
cp /bin/busybox /usr/bin/sqlite3 "$root/bin"
for name in sh httpd sleep sync ls test touch; do ln -s busybox "$root/bin/$name"; done
ldd /usr/bin/sqlite3 | grep -o '/[^ ]*' | xargs cp -L --parents -t "$root"
echo "$2" >"$root/www/index.html"
cat >"$root/www/cgi-bin/order" <<'END'
#!/bin/sh
echo
echo "$QUERY_STRING" >"/uploads/$QUERY_STRING" && sync "/uploads/$QUERY_STRING" /uploads &&
    sqlite3 /data/shop.db "pragma synchronous = extra; create table if not exists orders (n primary key);
        insert into orders values ($QUERY_STRING)" && echo stored
END
cat >"$root/www/cgi-bin/orders" <<'END'
#!/bin/sh
echo
sqlite3 /data/shop.db "select n from orders where readfile('/uploads/' || n) = cast(n || char(10) as blob)" && echo end
END
chmod +x "$root"/www/cgi-bin/*
tar -C "$root" -c . | "$1" import - localhost/shop
rm -r "$root"
