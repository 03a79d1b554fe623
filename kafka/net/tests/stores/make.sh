#!/usr/bin/env bash
# Makes the trust stores and key stores in this directory with Java 17's keytool. They are tracked, so that unit tests
# need no Java. The keys protect nothing. The password of each store is "store-secret"; keys in JKS stores have
# "key-secret", as does the key in keys-two-passwords.p12.
set -euo pipefail
cd "$(dirname "$0")"
rm -f ./*.jks ./*.jceks ./*.p12 ./*.der
store=store-secret key=key-secret
long=(-startdate "2020/01/01 00:00:00" -validity 36500)
past=(-startdate "2020/01/01 00:00:00" -validity 1)

tool() { keytool "$@" 2>/dev/null; }
pair() { # STORE TYPE NAME KEY-PASSWORD FLAGS...
  tool -genkeypair -keystore "$1" -storetype "$2" -alias "$3" -dname "CN=$3" -keyalg EC -groupname secp256r1 \
    -storepass "$store" -keypass "$4" "${@:5}"
}

pair ca.tmp PKCS12 root "$store" "${long[@]}" -ext bc:c
pair ca.tmp PKCS12 issuer "$store" "${long[@]}"
tool -certreq -keystore ca.tmp -storepass "$store" -alias issuer |
  tool -gencert -keystore ca.tmp -storepass "$store" -alias root "${long[@]}" -ext bc:c -rfc >issuer.tmp
tool -importcert -keystore ca.tmp -storepass "$store" -alias issuer -file issuer.tmp

# Trust stores: both authorities.
tool -exportcert -keystore ca.tmp -storepass "$store" -alias root -file root.der
trust() { # STORE TYPE FLAGS...
  tool -importcert -noprompt -keystore "$1" -storetype "$2" -storepass "$store" -alias root -file root.der "${@:3}"
  tool -importcert -noprompt -keystore "$1" -storetype "$2" -storepass "$store" -alias issuer -file issuer.tmp "${@:3}"
}
trust trust.jks JKS
trust trust.jceks JCEKS
trust trust.p12 PKCS12
trust trust-legacy.p12 PKCS12 -J-Dkeystore.pkcs12.legacy
trust trust-open.p12 PKCS12 -J-Dkeystore.pkcs12.certProtectionAlgorithm=NONE -J-Dkeystore.pkcs12.macAlgorithm=NONE

# Key stores: a key whose certificate expired, and one that the issuer signed.
keys() { # STORE TYPE KEY-PASSWORD FLAGS...
  pair "$1" "$2" expired "$3" "${past[@]}" "${@:4}"
  pair "$1" "$2" client "$3" "${long[@]}" "${@:4}"
  tool -certreq -keystore "$1" -storepass "$store" -keypass "$3" -alias client "${@:4}" |
    tool -gencert -keystore ca.tmp -storepass "$store" -alias issuer "${long[@]}" -rfc >client.tmp
  cat client.tmp issuer.tmp >chain.tmp
  tool -exportcert -keystore ca.tmp -storepass "$store" -alias root -rfc >>chain.tmp
  tool -importcert -noprompt -keystore "$1" -storepass "$store" -keypass "$3" -alias client -file chain.tmp "${@:4}"
}
keys keys.jks JKS "$key"
keys keys.p12 PKCS12 "$store"
keys keys-legacy.p12 PKCS12 "$store" -J-Dkeystore.pkcs12.legacy

# keytool gives a key in a PKCS12 store the store's password. Java programs can give it another one.
cat >Two.tmp.java <<'JAVA'
import java.io.*;
import java.security.KeyStore;

class Two {
    public static void main(String[] args) throws Exception {
        char[] store = args[0].toCharArray(), key = args[1].toCharArray();
        KeyStore from = KeyStore.getInstance("JKS"), to = KeyStore.getInstance("PKCS12");
        from.load(new FileInputStream("keys.jks"), store);
        to.load(null, null);
        for (String name : new String[] {"expired", "client"})
            to.setKeyEntry(name, from.getKey(name, key), key, from.getCertificateChain(name));
        to.store(new FileOutputStream("keys-two-passwords.p12"), store);
    }
}
JAVA
java Two.tmp.java "$store" "$key"
rm ./*.tmp ./*.tmp.java
