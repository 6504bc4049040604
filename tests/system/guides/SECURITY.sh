# follows: SECURITY.md

make install
mkdir /etc/vedette
run openssl
chown redis /etc/vedette/fleet-key
fleet vedette --vedette fleet-key-file /etc/vedette/fleet-key
