#!/bin/sh
# An observer for replays: `throng replay … --observer 'sh clients/kotlin/observer.sh'=2`, after `mvn -f clients/kotlin package`.
# THRONG_KOTLIN is where Maven has built it, if that is another folder.
built=${THRONG_KOTLIN:-$(dirname "$0")/target}
exec java --enable-native-access=ALL-UNNAMED -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 \
    -cp "$built/test-classes:$built/classes:$built/libraries/*" throng.ObserverKt
