#!/bin/bash
# Usage: sdk.sh ANDROID_ALL_JAR DIRECTORY
# Builds a substitute Android SDK from Robolectric's framework jar and the JDK's classes. It serves only checks: never ship its output.
set -euo pipefail
framework=$1 sdk=$2
platform=$sdk/platforms/android-37.0 tools=$sdk/build-tools/36.0.0
mkdir -p "$platform" "$tools"/renderscript/{include,clang-include} "$sdk/classes"
cd "$sdk/classes"

jar -xf "$framework" resources.arsc AndroidManifest.xml build.prop android/ dalvik/ libcore/ com/android/internal/ org/{json,xmlpull,xml,w3c}/
jimage extract --include 'regex:/java.base/javax?/.*' "$(java -XshowSettings:properties -version 2>&1 | sed -n 's/ *java.home = //p')/lib/modules"
mv java.base/java java.base/javax .
mv build.prop "$platform"
jar -cfM0 "$platform/android.jar" .
jar -cfM "$sdk/empty-api.jar" android/R\$attr.class
: >"$platform/framework.aidl"
cat >"$platform/package.xml" <<'XML'
<r:repository xmlns:r="http://schemas.android.com/repository/android/common/02" xmlns:sdk="http://schemas.android.com/sdk/android/repo/repository2/04">
  <localPackage path="platforms;android-37.0">
    <type-details xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="sdk:platformDetailsType">
      <api-level>37.0</api-level><base-extension>true</base-extension><layoutlib api="15"/>
    </type-details>
    <revision><major>1</major></revision><display-name>Substitute</display-name>
  </localPackage>
</r:repository>
XML

# The Android plugin brings its own aapt2 and R8, but requires these files to exist.
jar -cf "$tools/core-lambda-stubs.jar" -C "$tools" renderscript
touch "$tools"/{aapt,aapt2,aidl,dexdump,split-select,zipalign,llvm-rs-cc,bcc_compat,lld} \
    "$tools"/{{aarch64,i686,mipsel,x86_64}-linux-android,arm-linux-androideabi}-ld
echo Pkg.Revision=36.0.0 >"$tools/source.properties"
cd .. && rm -r classes
