<?xml version="1.0" encoding="UTF-8"?>
<!--
  The Java package of cairnlog. The jar contains the native library from ${cairnlog.native.dir},
  where "cargo build -p cairnlog-jni" writes it. Maven writes all its files to ${cairnlog.output}.
  "make java" builds the library and the package, and runs the tests.

  SPDX-License-Identifier: Apache-2.0
-->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.cairnlog</groupId>
  <artifactId>cairnlog</artifactId>
  <version>0.2.0</version>
  <packaging>jar</packaging>
  <name>cairnlog</name>
  <description>A durable message log inside your program, in the file format of Apache RocketMQ</description>
  <url>https://github.com/cairnlog/cairnlog</url>
  <licenses>
    <license>
      <name>Apache-2.0</name>
      <url>https://www.apache.org/licenses/LICENSE-2.0</url>
    </license>
  </licenses>
  <developers>
    <developer>
      <name>The developers of cairnlog</name>
      <url>https://github.com/cairnlog/cairnlog</url>
    </developer>
  </developers>
  <scm>
    <url>https://github.com/cairnlog/cairnlog</url>
    <connection>scm:git:https://github.com/cairnlog/cairnlog.git</connection>
  </scm>

  <properties>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <project.build.outputTimestamp>2026-01-01T00:00:00Z</project.build.outputTimestamp>
    <cairnlog.output>${project.basedir}/../target/java</cairnlog.output>
    <cairnlog.native.dir>${project.basedir}/../target/release</cairnlog.native.dir>
    <cairnlog.native.libc/>
    <cairnlog.native.platform>${native.os}-${native.arch}${cairnlog.native.libc}</cairnlog.native.platform>
    <junit.version>5.11.4</junit.version>
  </properties>

  <dependencies>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter</artifactId>
      <version>${junit.version}</version>
      <scope>test</scope>
    </dependency>
  </dependencies>

  <profiles>
    <profile>
      <id>linux</id>
      <activation><os><name>linux</name></os></activation>
      <properties>
        <native.os>linux</native.os>
        <native.library>libcairnlog_jni.so</native.library>
      </properties>
    </profile>
    <profile>
      <id>macos</id>
      <activation><os><family>mac</family></os></activation>
      <properties>
        <native.os>macos</native.os>
        <native.library>libcairnlog_jni.dylib</native.library>
      </properties>
    </profile>
    <profile>
      <id>windows</id>
      <activation><os><family>windows</family></os></activation>
      <properties>
        <native.os>windows</native.os>
        <native.library>cairnlog_jni.dll</native.library>
      </properties>
    </profile>
    <profile>
      <id>x86_64</id>
      <activation><os><arch>amd64</arch></os></activation>
      <properties><native.arch>x86_64</native.arch></properties>
    </profile>
    <profile>
      <!-- The JVM of macOS has another name for the same processor. -->
      <id>x86_64-macos</id>
      <activation><os><arch>x86_64</arch></os></activation>
      <properties><native.arch>x86_64</native.arch></properties>
    </profile>
    <profile>
      <id>aarch64</id>
      <activation><os><arch>aarch64</arch></os></activation>
      <properties><native.arch>aarch64</native.arch></properties>
    </profile>
  </profiles>

  <build>
    <directory>${cairnlog.output}</directory>
    <resources>
      <resource>
        <directory>${cairnlog.native.dir}</directory>
        <targetPath>META-INF/native/${cairnlog.native.platform}</targetPath>
        <includes><include>${native.library}</include></includes>
      </resource>
    </resources>
    <plugins>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-enforcer-plugin</artifactId>
        <version>3.5.0</version>
        <executions>
          <execution>
            <goals><goal>enforce</goal></goals>
            <configuration>
              <rules>
                <!-- The rule requireFilesExist refuses paths with "..". -->
                <requireFilesSize>
                  <message>The native library is missing. Build it first: cargo build --release -p cairnlog-jni</message>
                  <minsize>1</minsize>
                  <maxsize>1000000000</maxsize>
                  <files><file>${cairnlog.native.dir}/${native.library}</file></files>
                </requireFilesSize>
              </rules>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-resources-plugin</artifactId>
        <version>3.3.1</version>
        <configuration>
          <!-- Otherwise a jar keeps the native library of another build, if that one is newer. -->
          <overwrite>true</overwrite>
        </configuration>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-compiler-plugin</artifactId>
        <version>3.13.0</version>
        <configuration>
          <release>11</release>
          <useModulePath>false</useModulePath>
          <showWarnings>true</showWarnings>
          <failOnWarning>true</failOnWarning>
          <compilerArgs>
            <arg>-Xlint:all,-options</arg>
            <arg>-Xdoclint:all/public,-missing</arg>
          </compilerArgs>
        </configuration>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-surefire-plugin</artifactId>
        <version>3.5.2</version>
        <configuration>
          <argLine>-Xcheck:jni -XX:+AllowUserSignalHandlers -XX:+UseSerialGC -Xmx256m -XX:+HeapDumpOnOutOfMemoryError -XX:HeapDumpPath=${cairnlog.output} -XX:ErrorFile=${cairnlog.output}/hs_err_%p.log</argLine>
          <redirectTestOutputToFile>false</redirectTestOutputToFile>
          <useModulePath>false</useModulePath>
          <trimStackTrace>false</trimStackTrace>
          <systemPropertyVariables>
            <cairnlog.test.output>${cairnlog.output}</cairnlog.test.output>
            <cairnlog.test.native>${cairnlog.native.dir}/${native.library}</cairnlog.test.native>
          </systemPropertyVariables>
        </configuration>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-jar-plugin</artifactId>
        <version>3.4.2</version>
        <configuration>
          <archive>
            <manifest>
              <addDefaultImplementationEntries>true</addDefaultImplementationEntries>
            </manifest>
            <manifestEntries>
              <Enable-Native-Access>ALL-UNNAMED</Enable-Native-Access>
            </manifestEntries>
          </archive>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
